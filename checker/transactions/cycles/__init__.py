"""The search for cycles in the graph of dependencies between transactions."""
