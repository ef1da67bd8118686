"""Decodes request bodies, verifies their checksums and streams them to the storage engine."""
