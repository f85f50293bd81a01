"""The built-in cluster: a Raft store whose followers pull entries and gossip about each other.

``core/`` decides, ``host.py`` carries the decisions out, ``runtime/`` adds files and gRPC, and
``simulation/`` runs all that in virtual time.  Read ``core/node.py`` first.  The harness's side of
the cluster is ``hearsay/built_in_cluster/``.
"""
