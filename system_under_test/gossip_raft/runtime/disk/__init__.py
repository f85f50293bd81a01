"""The stable storage of a node: its write-ahead log and its snapshot file."""
