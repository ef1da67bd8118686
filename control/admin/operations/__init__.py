"""Console pages for the cluster's health, topology, repairs and background tasks."""
