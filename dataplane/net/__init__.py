"""Provides the outgoing HTTP connections of a node."""
