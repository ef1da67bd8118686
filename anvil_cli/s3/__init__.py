"""The S3 operations that the commands use. Connections and signing are in `anvil.s3`."""
