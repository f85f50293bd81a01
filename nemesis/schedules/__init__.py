"""Schedules as data: which fault begins at which time or event, and how long it lasts."""
