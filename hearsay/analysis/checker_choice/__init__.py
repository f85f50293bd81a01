"""The choice of checkers, from the model, workload or guarantee that a user names."""
