"""Monitors, replaces, scans and repairs the drives and stores of a node."""
