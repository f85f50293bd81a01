"""The live world, which runs real processes in real time."""
