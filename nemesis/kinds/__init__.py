"""The kinds of faults by the names that users type, and which of them a system supports."""
