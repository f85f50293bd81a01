"""Systems that come with Hearsay: ``hearsay list systems`` lists them.

Each file is written as a user would write it; ``hearsay list systems NAME --copy FILE`` copies it.
``_start.py`` is what ``hearsay init`` writes.
"""
