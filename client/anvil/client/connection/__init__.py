"""The connection to a node: endpoint resolution, authentication and gRPC channels."""
