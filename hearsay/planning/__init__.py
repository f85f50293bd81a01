"""The planning that precedes a run in any world: its system, its faults and its driver's setup."""
