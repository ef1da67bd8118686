"""A bounded cache for small computed results."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

MEMO_LIMIT = 4096
"""The maximum number of entries per cache. It covers a busy worker's working set, a few hundred KiB."""

MEMO_KEY_LIMIT = 512
"""The maximum length of a cached key, in bytes or characters, so that oversized headers cannot fill a cache."""

Key = TypeVar("Key", bytes, str)
Value = TypeVar("Value")


class Memo(dict[Key, Value]):
    """A dict that computes missing values and clears itself when it is full."""

    def __init__(self, compute: Callable[[Key], Value]) -> None:
        super().__init__()
        self._compute: Callable[[Key], Value] = compute

    def __missing__(self, key: Key) -> Value:
        value: Value = self._compute(key)
        if len(key) > MEMO_KEY_LIMIT:
            return value
        if len(self) >= MEMO_LIMIT:
            self.clear()
        self[key] = value
        return value
