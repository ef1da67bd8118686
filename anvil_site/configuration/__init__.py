"""Defines, loads and validates the options of a node."""
