"""The startup, socket and HTTP server code shared by the processes of a node."""
