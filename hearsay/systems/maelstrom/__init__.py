"""Connect nodes that speak Maelstrom's protocol to each other and to Maelstrom's services."""
