"""Encodes journal positions as opaque watch tokens, each signed for one bucket of one tenant.

A token survives restarts and is valid on every node of the region. Its epoch distinguishes positions in a restored
database from those issued before the restore.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import struct
from datetime import UTC, datetime, timedelta
from typing import Final

from dataplane.metadata.journal.change_order import ChangePosition
from dataplane.runtime.url_safe_base64 import decode_url_safe
from dataplane.watch.errors import WatchTokenInvalid

_VERSION: Final = 1
_BODY: Final = struct.Struct(">B8sQQQ")
"""The token's fields: version, epoch, change number, transaction ID and Unix time in seconds."""
_SIGNATURE_BYTES: Final = 16
_CHARACTERS: Final = -(-(_BODY.size + _SIGNATURE_BYTES) * 4 // 3)
_UNIX_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_LATEST_SECONDS: Final = 253_402_300_799
_MAX_NUMBER: Final = 2**63 - 1


class WatchTokenSigner:
    """Signs and verifies watch tokens. `secret` must be the same on all nodes of the region."""

    def __init__(self, secret: str) -> None:
        self._key = hmac.digest(secret.encode(), b"anvil watch token", "sha256")
        self._last: tuple[tuple[object, ...], str] = ((), "")

    def write(self, epoch: str, position: ChangePosition, *, tenant_id: int, bucket_id: int) -> str:
        """Return the token for a position.

        The last result is cached, because the idle watches of a bucket all request the same token in turn.
        """
        cache_key = (epoch, position, tenant_id, bucket_id)
        if self._last[0] != cache_key:
            self._last = cache_key, self._write(epoch, position, tenant_id, bucket_id)
        return self._last[1]

    def _write(self, epoch: str, position: ChangePosition, tenant_id: int, bucket_id: int) -> str:
        seconds = int(position.since.timestamp())
        body = _BODY.pack(_VERSION, _epoch_hash(epoch), position.number, position.floor_xid, seconds)
        return base64.urlsafe_b64encode(body + self._signature(body, tenant_id, bucket_id)).decode().rstrip("=")

    def read(self, token: str, epoch: str, *, tenant_id: int, bucket_id: int) -> ChangePosition | None:
        """Return the position in a token, or None if it belongs to another epoch.

        Raises `WatchTokenInvalid` if `write` did not create the token for this bucket.
        """
        if len(token) != _CHARACTERS:
            raise WatchTokenInvalid(token)
        try:
            raw = decode_url_safe(token)
        except ValueError:
            raise WatchTokenInvalid(token) from None
        body, signature = raw[: _BODY.size], raw[_BODY.size :]
        if not hmac.compare_digest(signature, self._signature(body, tenant_id, bucket_id)):
            raise WatchTokenInvalid(token)
        version, token_epoch, number, floor_xid, seconds = _BODY.unpack(body)
        if version != _VERSION or max(number, floor_xid) > _MAX_NUMBER or seconds > _LATEST_SECONDS:
            raise WatchTokenInvalid(token)
        if token_epoch != _epoch_hash(epoch):
            return None
        return ChangePosition(number, floor_xid, _UNIX_EPOCH + timedelta(seconds=seconds))

    def _signature(self, body: bytes, tenant_id: int, bucket_id: int) -> bytes:
        return hmac.digest(self._key, b"%d/%d/" % (tenant_id, bucket_id) + body, "sha256")[:_SIGNATURE_BYTES]


def _epoch_hash(epoch: str) -> bytes:
    return hashlib.sha256(epoch.encode()).digest()[:8]
