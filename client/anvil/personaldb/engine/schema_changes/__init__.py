"""Detects what a schema migration changed, and adapts row changes to it."""
