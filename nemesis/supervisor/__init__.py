"""The supervisor, which traps a node's system calls for the faults of disks and clocks."""
