"""Provides the authenticated QUIC transport for gossip between nodes."""
