"""Database queries for repair, re-encoding and backup."""
