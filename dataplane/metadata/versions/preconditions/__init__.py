"""The checks that may refuse a write or a deletion, or recognize it as a repeated request."""
