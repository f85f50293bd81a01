"""The steps of ``transactions/check.py``, from the arrays of a history to its verdict."""
