"""Campaigns, which make many runs, group their failures and summarize them for CI."""
