"""Simulated clocks, disks and a network, on which the real runtime runs in virtual time."""
