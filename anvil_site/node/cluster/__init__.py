"""Cluster membership, peer discovery and communication between nodes."""
