"""The parsers that the file formats share: for compressed text, EDN, JSON and timestamps."""
