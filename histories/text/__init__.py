"""The text form of operations, numbers and durations, which people read and write."""
