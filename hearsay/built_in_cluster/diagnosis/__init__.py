"""The diagnosis of the built-in cluster's failures, from the complete traces of its nodes."""
