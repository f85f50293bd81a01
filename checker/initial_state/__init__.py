"""The checks of histories that do not begin with an empty store."""
