"""Probes webhooks and remotes, records how deliveries to them ended, and finds the rules that name a remote."""
