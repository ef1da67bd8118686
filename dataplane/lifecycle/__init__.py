"""The evaluation and storage format of bucket lifecycle rules."""
