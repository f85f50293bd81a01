"""The versions of the files that Hearsay stores, and the migrations that read the older ones.

Begin with the table in ``formats.py``.  No code outside this folder knows an old name.
"""
