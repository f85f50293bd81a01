"""The driver, which decides who calls what next, and when faults begin and end.

It is a state machine without input or output, so live and simulated runs share it.
"""
