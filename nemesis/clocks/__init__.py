"""The faults of clocks for any program: its time jumps, or runs at a wrong rate."""
