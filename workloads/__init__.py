"""The workloads, which choose the calls of clients and name their checkers.

Read ``base.py`` first, and then ``stock/register.py`` as an example.
"""
