"""Run our own cluster: real processes, their clients, and the faults injected into them."""
