"""The readers and writers of other tools' history files.

Bytes become text, text becomes records (``syntax/``), and records become entries (``tools/``) by
the names in ``fields``. A codec turns the entries into calls, which are assembled into a history.
``rivals`` adds what else the file may mean. Read ``read`` first.
"""
