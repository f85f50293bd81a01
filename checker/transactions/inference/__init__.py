"""The inference of dependencies between transactions from what they read and wrote."""
