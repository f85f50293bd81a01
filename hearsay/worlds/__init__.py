"""The two worlds in which a run can happen, live and simulated, and what they have in common."""
