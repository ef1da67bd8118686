"""Generates blob ids as time-ordered version 7 UUIDs (RFC 9562), so that data written together stays together."""

from __future__ import annotations

import functools
import itertools
import os
import time
from collections.abc import Iterator
from uuid import UUID

_RANDOM_BYTES = 10
_SUFFIX_BITS = 64
_COUNTER_BITS = 12


@functools.cache
def _recodings() -> Iterator[int]:
    """Return this process's counter. It starts on first use, so that forked processes count from different values."""
    return itertools.count(int.from_bytes(os.urandom(2)))


def new_blob_id() -> UUID:
    """Return a new id of 48 bits of Unix milliseconds and 74 random bits, which is unique without coordination."""
    milliseconds = time.time_ns() // 1_000_000
    value = (milliseconds << 80) | int.from_bytes(os.urandom(_RANDOM_BYTES), "big")
    value = (value & ~(0xF << 76)) | (0x7 << 76)
    value = (value & ~(0x3 << 62)) | (0x2 << 62)
    return UUID(int=value)


def recoded_id(blob_id: UUID) -> UUID:
    """Return a new id for the re-encoded shards of a blob.

    It ends in the same 64 bits as the blob's id, so that a recovery can match the shards to a row that is older than
    the re-encoding. A counter keeps two ids for the same blob apart within one millisecond.
    """
    time_and_version = new_blob_id().int >> (_COUNTER_BITS + _SUFFIX_BITS)
    start = time_and_version << _COUNTER_BITS | next(_recodings()) % (1 << _COUNTER_BITS)
    return UUID(int=start << _SUFFIX_BITS | blob_id.int % (1 << _SUFFIX_BITS))
