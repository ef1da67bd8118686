"""Lazily loads the optional C extension that writes shards (`publish.c`)."""

from __future__ import annotations

import enum
import importlib
from collections.abc import Callable
from functools import lru_cache

from dataplane.transport.base import Buffer

MAX_BUFFERS = 8
"""The maximum number of buffers per shard in a native write."""

WholeShard = tuple[bytes, bytes, bytes, tuple[Buffer, ...]]
"""A shard for a native write, as (temporary path, directory, file name, contents)."""

NativePublish = Callable[[tuple[WholeShard, ...]], tuple[tuple[int, int], ...] | None]
"""The type of `publish` in publish.c, which returns the failed `PublishStep` and its errno for each shard.

It returns None without writing anything if the kernel cannot sync several files at once.
"""


class PublishStep(enum.IntEnum):
    DONE = 0
    CREATE = 1
    WRITE = 2
    SYNC = 3
    NAME = 4
    SYNC_NAME = 5


@lru_cache(maxsize=1)
def native_publish() -> NativePublish | None:
    """Return the native write function, or None if the extension was not built."""
    try:
        found: NativePublish = importlib.import_module("dataplane.shards._publish").publish
    except (AttributeError, ImportError):
        return None
    return found
