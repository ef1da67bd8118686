"""The subscriptions and message formats of bucket event notifications."""
