"""Outgoing HTTP requests and name resolution."""
