"""Discovers the addresses of nodes to join, in addition to those that the operator configures."""
