"""Events in the cluster other than client calls: faults, and the traces of nodes."""
