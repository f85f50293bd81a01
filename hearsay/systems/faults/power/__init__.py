"""Power losses for any program: what it has not synced is taken out of its files."""
