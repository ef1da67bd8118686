"""Implements server access logging, which records a bucket's requests in log objects in another bucket."""
