"""The shrinking of a failed simulated run to the fewest steps, and its regression test."""
