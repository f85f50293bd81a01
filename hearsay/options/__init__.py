"""The options of a run: how they are declared, parsed and validated.

The system and the workload that they name are looked up here, too.
"""
