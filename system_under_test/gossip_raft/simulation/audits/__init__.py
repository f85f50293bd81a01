"""The audits, which check each step of each simulated node against the rules of the protocol."""
