"""The packet switch that carries the links when each node has a host of its own."""
