"""The monitors of a live run, which watch its nodes, its violations, the CPU and the disk."""
