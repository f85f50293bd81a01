"""The failures of a campaign: how they are grouped, recognised as known, and tried again."""
