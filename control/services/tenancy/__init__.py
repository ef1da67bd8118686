"""Rules for a tenant as a whole, over all regions: where it may keep data, and its purge."""
