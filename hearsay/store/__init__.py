"""The run store, which keeps the files of each run in a directory on disk.

Runs are recorded, found, indexed and pruned here.
"""
