"""The end of a run: what the healed system has kept, and whether it has recovered and caught up.

Read ``ending.py`` first.
"""
