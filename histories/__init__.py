"""The record of a run: calls, operations and faults, and the files that hold them.

Read ``op.py`` first. ``cluster/`` has what the nodes and the nemesis record, and ``formats/`` reads
the files of other tools.
"""
