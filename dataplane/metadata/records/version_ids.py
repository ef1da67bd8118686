"""Generates and parses version and upload ids, which start with a timestamp so that they sort chronologically.

An id is 55 bits of microseconds since 1970 followed by 105 random bits, encoded as 32 base32hex characters (0-9a-v)
that sort in byte order. An imported version may instead retain the id from another store, which encodes no time.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
import secrets
from datetime import UTC, datetime, timedelta

ID_LENGTH = 32

_RANDOM_BITS = 105
_TIME_BITS = 55
_DIGIT_OF_BYTE = b"0123456789abcdefghijklmnopqrstuv" * 8
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""The format of MinIO's version ids."""
_OPAQUE_ID = re.compile(r"[A-Za-z0-9._-]{31,32}")
"""The format of AWS, Ceph and Anvil ids. They need no escaping in a URL, a header, XML or a log line."""


def new_id(created: datetime) -> str:
    return _encode((created - _EPOCH) // _MICROSECOND, secrets.randbits(_RANDOM_BITS))


def id_after(created: datetime, previous_id: str, previous_created: datetime) -> str:
    """Return an id that sorts after a version, even one from a clock that was ahead. See `next_version_id` in SQL."""
    position = max(previous_created, id_timestamp(previous_id) or previous_created)
    return new_id(max(created, position + _MICROSECOND))


def random_suffix() -> str:
    """Return the random part of an id. The database function `version_id_prefix` supplies the part with the time."""
    return secrets.token_bytes(_RANDOM_BITS // 5).translate(_DIGIT_OF_BYTE).decode()


def derived_id(created: datetime, seed: str) -> str:
    """Return a deterministic id, the same at every replication destination, for a version whose id has no time."""
    digest = int.from_bytes(hashlib.sha256(f"{created.isoformat()} {seed}".encode()).digest())
    return _encode((created - _EPOCH) // _MICROSECOND, digest >> 256 - _RANDOM_BITS)


def id_timestamp(identifier: str) -> datetime | None:
    """Return the time encoded in an id, or None if `new_id` cannot have generated it."""
    if len(identifier) != ID_LENGTH or identifier != identifier.lower():
        return None
    try:
        number = int.from_bytes(base64.b32hexdecode(identifier.upper()))
        return _EPOCH + (number >> _RANDOM_BITS) * _MICROSECOND
    except binascii.Error, ValueError, OverflowError:
        return None


def is_version_id(identifier: str) -> bool:
    """Return whether a stored version can have this id."""
    return bool(_UUID.fullmatch(identifier) or _OPAQUE_ID.fullmatch(identifier))


def is_well_formed(identifier: str) -> bool:
    """Return whether a version id has Anvil's or MinIO's format.

    A delete treats an unknown id in these formats as already deleted, and any other as an error. AWS's ids have no
    structure that could be checked, and clients expect an error for a made-up one.
    """
    return id_timestamp(identifier) is not None or _UUID.fullmatch(identifier) is not None


def can_preserve_id(identifier: str, created: datetime) -> bool:
    """Return whether an imported version with the creation time `created` can keep its original id.

    Listings resume at the time encoded in an id, so an id in Anvil's format must encode `created`.
    """
    return is_version_id(identifier) and id_timestamp(identifier) in (None, created)


def replica_id(identifier: str, created: datetime, name: str) -> str:
    """Return the version id for a replica: the original's id if it encodes a time, or else one that encodes `created`.

    `name` is `bucket/key` of the original.
    """
    if id_timestamp(identifier) is not None:
        return identifier
    return derived_id(created, f"{name} {identifier}" if identifier else name)


def _encode(microseconds: int, rest: int) -> str:
    number = microseconds << _RANDOM_BITS | rest
    return base64.b32hexencode(number.to_bytes((_TIME_BITS + _RANDOM_BITS) // 8)).decode().lower()
