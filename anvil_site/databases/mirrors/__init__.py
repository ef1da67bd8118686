"""Synchronous mirrors of the embedded PostgreSQL on other stores, and recovery from them."""
