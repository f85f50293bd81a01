"""The checkers of Raft's invariants, such as log matching and election safety.

Each subfolder works from one kind of evidence, and the modules beside them hold the shared rules.
"""
