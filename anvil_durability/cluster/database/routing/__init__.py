"""Carries database connections from the processes of a node to the server that may answer them."""
