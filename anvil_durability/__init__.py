"""Keeps a node's metadata and data through failures: its databases, their mirrors and cluster, backups and snapshots.

`anvil_site` configures and starts these parts. This package never imports `anvil_site`.
"""
