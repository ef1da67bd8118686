"""The framework for background work: task queues, leases, retries and the worker loop."""
