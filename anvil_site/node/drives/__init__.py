"""Monitors, replaces, scans and repairs the drives and stores of a node.

A store is a directory of STORAGE_PATH, usually on its own drive, that holds erasure-coded shards of objects.
"""
