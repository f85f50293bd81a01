"""The replicated log in memory, the members that it names, and the images in snapshots."""
