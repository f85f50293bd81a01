"""The gRPC clients and servers, and the conversion between messages and protobuf."""
