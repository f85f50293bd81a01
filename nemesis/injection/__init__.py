"""The injection of faults into a running system, and the limits on faults that overlap."""
