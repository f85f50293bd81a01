"""The search for a valid order of transactions where the order of their writes is unknown."""
