"""The built-in Raft cluster as a ``System`` that Hearsay can run, administer and diagnose.

The Raft node itself is in ``system_under_test/gossip_raft/``.
"""
