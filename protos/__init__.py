"""The gRPC interface of the built-in cluster, and the format of its write-ahead log.

Read ``gossip_raft.proto`` first. After a change, ``python -m hearsay.protos.generate`` rewrites
``generated/``.
"""
