"""Run the built-in cluster: real processes, their clients, and the faults injected into them."""
