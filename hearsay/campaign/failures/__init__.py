"""The failures of a campaign: how they are grouped, excused as known, and tried again later."""
