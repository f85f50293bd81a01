"""The searches for a linearization, which work for any model."""
