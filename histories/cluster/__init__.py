"""Events in the cluster other than client calls: faults, and nodes' traces, polls and logs."""
