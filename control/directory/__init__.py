"""The directory: cached lookups through which the data plane reads credentials, buckets and subscriptions."""
