"""The simulated world, which runs the built-in cluster in virtual time."""
