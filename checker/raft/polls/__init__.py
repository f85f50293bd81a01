"""The checks of Raft's invariants for nodes that only report their status and log when polled."""
