"""The clients and settings that connect the harness to the built-in cluster, live or simulated."""
