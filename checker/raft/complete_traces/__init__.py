"""The checks of Raft's invariants for nodes that trace every step, as the built-in cluster does."""
