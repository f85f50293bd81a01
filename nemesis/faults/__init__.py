"""The faults, each a value that picks its target and can be injected and undone."""
