"""The code that a campaign tests: its version, and which changed lines the runs executed."""
