"""The faults of disks for any program: failing calls, damaged files and crashes within writes."""
