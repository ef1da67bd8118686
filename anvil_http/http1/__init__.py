"""The HTTP/1.1 server, which extends uvicorn's protocol."""
