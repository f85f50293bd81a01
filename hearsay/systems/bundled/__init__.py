"""Systems that come with Hearsay: ``hearsay systems`` lists them.

Each file is written as a user would write it; ``hearsay systems NAME --copy FILE`` copies it.
``_start.py`` is what ``hearsay init`` writes.
"""
