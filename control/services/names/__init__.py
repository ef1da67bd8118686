"""Keeps a reused name from inheriting the access of its previous holder."""
