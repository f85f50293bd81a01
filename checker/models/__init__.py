"""The stock models: sequential specifications of registers, queues, locks and other objects."""
