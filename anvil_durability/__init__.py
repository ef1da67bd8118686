"""Keeps a node's metadata and data through failures: its databases, their mirrors and cluster, backups and snapshots.

`anvil_site` configures and starts these parts. This package never imports `anvil_site`.

It reads options through the protocol in `options.py`. They are defined in `anvil_site`, because they also configure the
gateway, TLS and sign-in.
"""
