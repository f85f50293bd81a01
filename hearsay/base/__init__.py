"""The foundations that every other package may import, such as errors, exit codes and seeds."""
