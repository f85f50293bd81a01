"""How entries and snapshots reach followers, which choose a sync source and pull from it."""
