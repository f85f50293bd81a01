"""The interface with which users describe a system: ``System``, ``Node`` and their helpers."""
