"""Connects accounts, server keys, relationships and the console's object access to the node."""
