"""The systems that Hearsay tests, and the code that starts and calls their nodes.

``gossip_raft/`` is the built-in cluster; read ``gossip_raft/core/node.py``, the Raft node, first.
``system.py`` is the interface that every system implements, and ``databases/`` has real examples.
"""
