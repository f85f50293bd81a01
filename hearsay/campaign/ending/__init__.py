"""What lets a campaign end at any moment, without losing what its runs have recorded."""
