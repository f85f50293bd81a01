"""The making of a schedule: it is sampled from a seed, or read from a user's TOML file."""
