"""The Iceberg catalog. A bucket is a warehouse, and a row points to the current metadata file of each table."""
