"""Gives buckets a standby in another region, and exchanges the roles. `dataplane.standby` moves the data."""
