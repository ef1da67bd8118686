"""Connects a self-managed cluster to the node's options, and starts its database agent."""
