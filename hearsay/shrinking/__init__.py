"""The shrinking of a failed run of any system, and its bisection in time."""
