"""A gRPC server on the HTTP/2 streams, which runs servicers written for grpcio's interfaces."""
