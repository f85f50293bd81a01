"""The checkers, which decide whether a history or the nodes' traces keep a guarantee.

They do no input or output. Read ``verdict.py`` first, for what every checker returns. Then read
``linearizability/search/depth_first.py`` for linearizability, ``raft/log_matching.py`` for one of
Raft's invariants, or ``transactions/check.py`` for isolation.
"""
