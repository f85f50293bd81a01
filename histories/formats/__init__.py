"""The readers and writers of other tools' history files.

A file is parsed into entries, a codec turns those into calls, and the calls are assembled into a
history.
"""
