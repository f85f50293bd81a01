"""Live runs that can be replayed exactly, because they happen inside a seeded User-Mode Linux.

``linux/`` has our additions to that kernel, under GPL-2.0.
"""
