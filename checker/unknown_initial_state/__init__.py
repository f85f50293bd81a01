"""The checks of histories whose store did not begin empty, and whose first contents are unknown."""
