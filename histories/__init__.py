"""The record of a run: calls, operations and faults, and the files that hold them.

Read ``op.py`` first, and then ``history.py``.
"""
