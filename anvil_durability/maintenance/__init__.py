"""Work on the database of a stopped node: major upgrades of PostgreSQL, and the preview of a recovery."""
