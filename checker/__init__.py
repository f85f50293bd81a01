"""The checkers, which decide whether a history or the nodes' traces keep a guarantee.

They do no input or output. Read ``verdicts/verdict.py`` first, for what every checker returns, and
then ``linearizability/search/depth_first.py``, ``raft/log_matching.py`` or
``transactions/check.py``.
"""
