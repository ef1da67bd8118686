"""Measures the speed of S3 requests, of each drive and of the network, for `anvil speedtest`."""
