"""The merged log of a run, and the excerpt of it that leads up to a violation."""
