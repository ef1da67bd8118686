"""Metadata snapshots: copies of both databases in the cluster's own stores, and the recovery from them.

docs/operate/recover.md describes their use, docs/reference/formats.md their format, and
docs/design/decisions.md the reasons for the design.
"""
