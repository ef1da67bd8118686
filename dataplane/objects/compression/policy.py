"""Decides which new objects are compressed."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes
from dataplane.errors import Unavailable

logger = logging.getLogger("dataplane.objects.compression.policy")

RECHECK_SECONDS = 30.0

ExcludeOldNodes = Callable[[], Awaitable[Sequence[str]]]
"""Returns the nodes that cannot read compressed data. If there are none, none can join later. Raises `Unavailable`."""


@dataclass(frozen=True, slots=True)
class CompressionDefault:
    """The objects that are compressed in buckets without a setting of their own."""

    patterns: tuple[str, ...] = ()
    """The lowercase entries of COMPRESS_OBJECTS. One with a slash matches content types, any other the end of a key."""
    includes_sse_s3: bool = False

    def selects(self, bucket: BucketRecord, key: str, attributes: ObjectAttributes) -> bool:
        if attributes.seal is not None:
            return False
        if bucket.compression is not None:
            return bucket.compression
        if not self.patterns or (attributes.requests_sse_s3 and not self.includes_sse_s3):
            return False
        content_type = attributes.headers.content_type.partition(";")[0].strip().lower()
        return any(
            fnmatchcase(content_type, pattern) if "/" in pattern else key.lower().endswith(pattern.removeprefix("*"))
            for pattern in self.patterns
        )


class CompressionPolicy:
    """Applies the settings, but compresses nothing while a node of the region could not read it."""

    def __init__(self, default: CompressionDefault, exclude_old_nodes: ExcludeOldNodes | None) -> None:
        self._default = default
        self._exclude_old_nodes = exclude_old_nodes
        """This becomes None as soon as it has succeeded."""
        self._lock = asyncio.Lock()
        self._recheck_at = 0.0

    async def compresses(self, bucket: BucketRecord, key: str, attributes: ObjectAttributes) -> bool:
        if not self._default.selects(bucket, key, attributes):
            return False
        if self._exclude_old_nodes is not None:
            async with self._lock:
                await self._check_nodes()
        return self._exclude_old_nodes is None

    async def _check_nodes(self) -> None:
        if self._exclude_old_nodes is None or time.monotonic() < self._recheck_at:
            return
        try:
            if nodes := await self._exclude_old_nodes():
                logger.warning("Objects are not compressed until all nodes are upgraded", extra={"nodes": nodes})
            else:
                self._exclude_old_nodes = None
        except Unavailable as error:
            logger.warning("Objects are not compressed until the node versions are known", extra={"reason": str(error)})
        self._recheck_at = time.monotonic() + RECHECK_SECONDS
