"""Lazily loads the optional C extension that writes shards (`publish.c`)."""

from __future__ import annotations

import enum
import importlib
from collections.abc import Callable
from functools import lru_cache
from types import ModuleType

from dataplane.transport.base import Buffer

MAX_BUFFERS = 8
"""The maximum number of buffers per shard in a native write."""

WholeShard = tuple[bytes, bytes, bytes, tuple[Buffer, ...], int]
"""A shard for a native write, as (temporary path, directory, file name, contents, descriptor).

The descriptor is -1 if the file is to be created. Otherwise the contents are the start of that open file.
"""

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
def _load() -> ModuleType | None:
    """Return the extension, or None if it was not built from this version."""
    try:
        module = importlib.import_module("dataplane.shards._publish")
    except ImportError:
        return None
    return module if hasattr(module, "sync_directories") else None


def native_publish() -> NativePublish | None:
    return module.publish if (module := _load()) else None


def native_directory_sync() -> Callable[[tuple[int, ...]], list[int]] | None:
    """Return the function that syncs open directories concurrently and gives the errno of each, or 0."""
    return module.sync_directories if (module := _load()) else None
