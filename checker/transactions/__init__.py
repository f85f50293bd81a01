"""The checker of transactions, which decides isolation levels such as serializability."""
