"""The stock workloads, one in each file. A workload chooses the calls and names their checkers.

Read ``base.py`` first, and then ``register.py`` as an example. ``catalogue.py`` lists them all.
"""
