"""The commands that make runs, such as ``run``, ``campaign``, ``replay`` and ``shrink``."""
