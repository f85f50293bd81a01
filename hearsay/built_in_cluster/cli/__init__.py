"""The command ``hearsay cluster``, which keeps the built-in cluster running for use by hand."""
