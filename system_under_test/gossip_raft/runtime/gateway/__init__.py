"""The HTTP gateway, which turns requests into gRPC calls to the cluster."""
