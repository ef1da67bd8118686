"""The decisions with which a database node repairs and adjusts itself without an operator."""
