"""Run a user's own ``System``, and keep the harness safe from the user's code."""
