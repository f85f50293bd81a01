"""The protocol as state machines without I/O: a node (``node.py``) and a client's session."""
