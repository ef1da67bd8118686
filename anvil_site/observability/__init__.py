"""The logs, metrics endpoint and tracing of a node."""
