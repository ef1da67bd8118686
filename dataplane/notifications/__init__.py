"""Bucket event notifications: subscriptions, message formats, and delivery to webhooks."""
