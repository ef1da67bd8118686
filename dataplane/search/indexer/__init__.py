"""The background jobs that extract, index and embed the text of objects."""
