"""Connects the features that are configured for a bucket: lifecycle, notifications, access logs and watches."""
