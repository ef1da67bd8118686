"""Moves blobs to the drives or the remote tier of their storage class, and looks after the tiers."""
