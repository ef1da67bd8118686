"""Runs tasks on client data in single-use processes with resource limits, so that they cannot crash the node."""
