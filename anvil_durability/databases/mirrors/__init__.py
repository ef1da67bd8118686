"""Mirrors of the embedded PostgreSQL, and recovery from them.

A mirror is a base backup plus the write-ahead log (WAL) since, kept on another of the node's stores (storage
directories). It is called current if it holds every acknowledged commit. The mirrors of a replicated database are
asynchronous instead; see `anvil_durability.cluster.database.mirror_source`.
"""
