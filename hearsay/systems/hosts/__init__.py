"""A host for each node: Linux namespaces, joined by the packet switch."""
