"""The queries for storage classes and remote tiers."""
