"""The strategies that choose the settings and faults of a simulated run from its seed."""
