"""The systems that Hearsay tests, and the code that starts and calls their nodes.

``gossip_raft/`` is the built-in cluster; read ``gossip_raft/core/node.py``, the Raft node, first.
Every system implements ``interface/system.py``.
"""
