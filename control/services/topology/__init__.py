"""Services that register regions, nodes and stores, and track their contents and availability."""
