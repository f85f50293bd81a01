"""Measure which lines of the built-in cluster the live runs of a campaign execute."""
