"""The functions that Python programs call: ``hearsay.check`` and ``hearsay.run``."""
