"""The loss of power, which discards or tears what a node has written but not synced."""
