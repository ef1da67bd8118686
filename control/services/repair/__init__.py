"""Services that start, pause and monitor a region's repairs, scans and other background tasks."""
