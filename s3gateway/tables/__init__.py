"""The Iceberg REST protocol, served at `/_iceberg` on the API port."""
