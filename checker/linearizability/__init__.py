"""The checker of linearizability, which tries the cheapest algorithm first for each key."""
