"""The calls that clients make, their outcomes, and the values in both."""
