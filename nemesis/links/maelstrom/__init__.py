"""The router and the services for nodes that speak Maelstrom's protocol on stdin and stdout."""
