"""The summary of a campaign: its verdict and its coverage, as JSON, Markdown and JUnit XML."""
