"""The HTML report of a run, with its drawings, templates and scripts."""
