"""The presentation of results: as a Python value, as text, as an HTML page, or for other tools."""
