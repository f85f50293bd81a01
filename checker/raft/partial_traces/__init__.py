"""The checks of Raft's invariants for nodes that trace only some of their steps."""
