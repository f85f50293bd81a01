"""The interface of a world in which a run can happen, and the live world.

A system may bring a simulated world of its own, as the built-in cluster does.
"""
