"""How a node becomes and stays the leader: elections, commits, leases and membership changes."""
