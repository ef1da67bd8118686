"""Replicates a batch of one bucket's keys.

The keys run concurrently and take the same steps, so each step costs one statement for all of them. Every version is
still authorized and admitted by itself.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping, Sequence
from typing import Final

from dataplane.replication.bucket_context import BucketContext
from dataplane.replication.key_task import KeyReplication
from dataplane.replication.rows import ReplicationRows, ReplicationVersion

MAX_KEY_BYTES: Final = 256 << 10
MAX_KEY_VERSIONS: Final = 8
"""A key with more pending bytes or versions than these limits would delay its batch, so it runs by itself."""
CONCURRENT_BYTES: Final = 1 << 20
CONCURRENT_REMOTE_KEYS: Final = 8
TIME_SLICE_SECONDS: Final = 3.0
"""The time after which a batch starts no further keys, so that other buckets get their turn."""


class ReplicationBatch:
    def __init__(self, context: BucketContext, rows: ReplicationRows) -> None:
        self._context = context
        self._rows = rows
        self.outcomes: dict[str, Exception | None] = {}
        """The result of each key that was attempted."""
        self.oversized: list[str] = []
        """The keys that were left for a run of their own."""

    async def run(self, keys: Sequence[str]) -> None:
        """Replicate the keys in groups until the time slice ends."""
        if len(keys) == 1:
            await self._replicate(keys[0], None)
            return
        bucket, replication = self._context.bucket, self._context.replication
        width = CONCURRENT_REMOTE_KEYS if any(rule.remote for rule in replication.rules) else len(keys)
        deadline = time.monotonic() + TIME_SLICE_SECONDS
        while keys:
            pending = await self._rows.waiting(bucket.id, keys[:width], replication.since, limit=MAX_KEY_VERSIONS + 1)
            await asyncio.gather(*(self._replicate(key, pending[key]) for key in self._next_group(pending)))
            keys = [key for key in keys if key not in self.outcomes and key not in self.oversized]
            if time.monotonic() >= deadline:
                return

    def _next_group(self, pending: Mapping[str, Sequence[ReplicationVersion]]) -> list[str]:
        group, group_bytes = [], 0
        for key, versions in pending.items():
            size = sum(version.size for version in versions)
            if size > MAX_KEY_BYTES or len(versions) > MAX_KEY_VERSIONS:
                self.oversized.append(key)
            elif group_bytes + size <= CONCURRENT_BYTES:
                group.append(key)
                group_bytes += size
        return group

    async def _replicate(self, key: str, pending: Sequence[ReplicationVersion] | None) -> None:
        try:
            await KeyReplication(self._context, self._rows.of_key(self._context.bucket.id, key), key).run(pending)
        except Exception as error:
            self.outcomes[key] = error
        else:
            self.outcomes[key] = None
