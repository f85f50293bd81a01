"""The workloads that come with Hearsay, one in each file."""
