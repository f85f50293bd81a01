"""The control of a system's nodes during a run: starting, stopping, polling and calling them."""
