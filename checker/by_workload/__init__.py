"""The checkers that need no search, because they know the calls of one kind of workload."""
