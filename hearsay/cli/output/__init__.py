"""The terminal output of commands: messages, tables, progress bars and the summary of a run."""
