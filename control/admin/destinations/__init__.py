"""Console pages for the external services that receive replicas, tiered objects and events."""
