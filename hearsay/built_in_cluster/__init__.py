"""The harness's side of the built-in Raft cluster, whose nodes are in ``gossip_raft/``.

``system.py`` describes the cluster as a ``System``.  ``adapter/`` turns the calls of workloads into
its requests, ``simulated/`` is its simulated world, ``diagnosis/`` explains its failures, and
``cli/`` has the command ``hearsay cluster``.
"""
