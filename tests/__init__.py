"""Hearsay's own tests, in the same folders as the code.

Read ``tiers.py`` first: it decides which tests run when. ``zoo/`` has the planted bugs that Hearsay
must catch.
"""
