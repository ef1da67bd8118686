"""Concurrent, resumable, multipart transfers between local files and stores."""
