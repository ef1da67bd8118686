"""Explains access decisions for `anvil policy explain` and the console."""
