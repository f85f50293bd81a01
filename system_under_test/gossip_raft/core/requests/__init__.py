"""How a node admits, executes and answers the reads and writes of clients."""
