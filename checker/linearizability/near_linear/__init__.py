"""The fast algorithms that decide linearizability for particular models, without a search."""
