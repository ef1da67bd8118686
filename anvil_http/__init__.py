"""Serves HTTP/1.1, cleartext HTTP/2 (h2c) and gRPC on a single port.

`multiplexer.py` provides the class for uvicorn's `http=` setting, and `server.py` runs the gRPC server behind it. The
listener is independent of S3: it passes HTTP requests to one ASGI application and gRPC calls to one server.

Check these internals before raising a pin:

- uvicorn: the attributes and callbacks of `HttpToolsProtocol` and `RequestResponseCycle`, `ServerState`, the status
  lines and the high-water limit.
- hpack: the header table and `_assert_valid_table_size` of `Decoder`, the static table and the Huffman codes.
- grpcio: the registration methods that generated code calls, `_cython_call.send_serialized_message`, the errors of
  `cygrpc`, and `grpc_health.v1._async.HealthServicer`.
"""
