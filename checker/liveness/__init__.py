"""The checkers of liveness, which find crashes, hangs and stalls.

A cluster must serve while a majority is healthy, and must recover when the faults end.
"""
