"""The Linux namespaces that give each node an address, names and a 127.0.0.1 of its own."""
