"""The servicers of the gRPC services, which translate messages and delegate to the authorizer and the engine."""
