"""Verdicts and their anomalies: how they combine, how severe they are, and who is to blame."""
