"""The threads and time limits with which the harness calls a user's methods and clients."""
