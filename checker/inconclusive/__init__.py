"""The checks that a run tested enough: calls got proper answers, and faults took effect.

A run that fails one of them is inconclusive instead of valid.
"""
