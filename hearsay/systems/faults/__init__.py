"""Inject disk and clock faults into a user's nodes, without changing the user's program."""
