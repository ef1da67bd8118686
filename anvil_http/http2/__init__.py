"""The HTTP/2 server: frames, header compression, flow control and streams."""
