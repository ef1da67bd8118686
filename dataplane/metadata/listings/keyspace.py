"""Computes key bounds in listing order, which is UTF-8 byte order and equals code point order.

A listing scans half-open ranges `[start, stop)` of keys. PostgreSQL text cannot contain NUL, so the smallest key after
`key` is `key` followed by U+0001.
"""

from __future__ import annotations

LAST_CODE_POINT = "\U0010ffff"
_SURROGATES = range(0xD800, 0xE000)

MAX_KEY_BYTES = 1024
BEYOND_ANY_KEY = LAST_CODE_POINT * (MAX_KEY_BYTES // 4 + 1)
"""A run of the highest code point that is longer than any key.

Appended to a prefix, it sorts after all keys with that prefix.
"""


def key_successor(key: str) -> str:
    """Return the smallest key that is greater than `key`."""
    return key + "\x01"


def prefix_end(prefix: str) -> str | None:
    """Return the smallest key after all keys that start with `prefix`, or None if there is none, as for ""."""
    stem = prefix.rstrip(LAST_CODE_POINT)
    if not stem:
        return None
    code_point = ord(stem[-1]) + 1
    if code_point in _SURROGATES:
        code_point = _SURROGATES.stop
    return stem[:-1] + chr(code_point)


def delimiter_end(delimiter: str) -> str:
    """Return the replacement for a common prefix's final `delimiter` that sorts after all keys with that prefix."""
    return prefix_end(delimiter) or delimiter + BEYOND_ANY_KEY


def common_prefix(key: str, prefix: str, delimiter: str) -> str | None:
    """Return the part of `key` up to and including the first delimiter after `prefix`, or None."""
    if not delimiter or not key.startswith(prefix):
        return None
    place = key.find(delimiter, len(prefix))
    return None if place < 0 else key[: place + len(delimiter)]


def page_start(prefix: str, delimiter: str, marker: str) -> str:
    """Return the start key of the page that follows `marker`, which is a key or a common prefix.

    A common prefix that sorts at or before the marker has already been listed, so a marker inside a common prefix skips
    all of its keys.
    """
    if not marker or marker < prefix:
        return prefix
    rolled_up = common_prefix(marker, prefix, delimiter)
    if rolled_up is not None:
        return rolled_up[: -len(delimiter)] + delimiter_end(delimiter)
    return key_successor(marker)


def truncate_at_nul(marker: str) -> str:
    """Truncate a marker at its first NUL. Keys contain no NUL, so the same keys follow it."""
    return marker.partition("\0")[0]
