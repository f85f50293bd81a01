"""The commands that look at what exists, such as ``check``, ``log``, ``report`` and ``list``."""
