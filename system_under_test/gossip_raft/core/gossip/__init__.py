"""What a node knows about its peers: gossiped records, round-trip times, and who seems down."""
