"""Connects each feature to the node's options, databases and control plane."""
