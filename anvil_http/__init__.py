"""Serves HTTP/1.1, cleartext HTTP/2 (h2c) and gRPC on a single port.

`multiplexer.py` provides the class for uvicorn's `http=` setting, and `server.py` runs the gRPC server behind it. The
listener is independent of S3: it passes HTTP requests to one ASGI application and gRPC calls to one server.
"""
