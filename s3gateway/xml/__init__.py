"""Provides a bounded XML parser that builds simple trees, and a fast XML writer."""
