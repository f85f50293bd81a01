"""The interface with which a user describes a system, and the checks of that description."""
