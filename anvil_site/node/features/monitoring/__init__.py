"""Connects statistics, usage reports, traces and log delivery to the node's databases."""
