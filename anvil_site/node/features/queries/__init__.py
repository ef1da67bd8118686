"""Connects the features that index or query data: search, vectors, Iceberg tables and PersonalDB."""
