"""The checkers of liveness: nodes must stay alive, and the system must make progress.

A system can fail to make progress in three ways:

- It *stalls*: it does not serve under faults, although a majority is healthy (``stalls``).
- Its *recovery* fails: it does not serve after the faults have ended (``failed_recovery``).
- Its *replication lag* remains: the nodes do not catch up with each other (``replication_lag``).
"""
