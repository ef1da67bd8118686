"""Implements `anvil verify`, which checks the stored data of every object."""
