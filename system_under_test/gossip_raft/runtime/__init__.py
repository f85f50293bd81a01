"""The process around a node: its configuration, clock, files, gRPC calls and HTTP gateway."""
