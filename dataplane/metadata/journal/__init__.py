"""The journal of object changes, and its readers."""
