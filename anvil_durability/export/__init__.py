"""Implements `anvil export`, which writes plain files from a backup or from the drives of stopped nodes.

Both sources load their metadata into a temporary database, so that the storage engine's own code reads the objects.
"""
