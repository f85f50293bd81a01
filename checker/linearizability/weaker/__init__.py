"""The checkers of conditions weaker than linearizability, such as sequential consistency."""
