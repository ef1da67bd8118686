"""The evaluation and storage format of bucket lifecycle and replication rules."""
