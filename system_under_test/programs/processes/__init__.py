"""Child processes and their ports; none of them outlives Hearsay."""
