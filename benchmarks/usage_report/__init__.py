"""The benchmark of the usage report."""
