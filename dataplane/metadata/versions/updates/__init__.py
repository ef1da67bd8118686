"""Changes an existing version in place: its ACL, tags, retention, legal hold or restore state."""
