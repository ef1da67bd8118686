"""The console pages for the Iceberg tables of a bucket."""
