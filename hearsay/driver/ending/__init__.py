"""The driver's decisions at the end of a run: whether the system has recovered and come to rest."""
