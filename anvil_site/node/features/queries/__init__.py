"""Connects the features that index or query data: search, vectors and PersonalDB."""
