"""TLS for the listeners: the handshake of new connections, and the transport that encrypts them."""
