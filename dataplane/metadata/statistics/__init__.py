"""Stores a year of request and storage statistics in a bounded number of rows."""
