"""The command line: the program ``hearsay`` and all its commands."""
