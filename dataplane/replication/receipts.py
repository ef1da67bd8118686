"""Lets the messages of other regions change a replica only once each, one at a time, and in their order.

Anyone on the path can repeat or delay a message, which would bring back a public ACL, a lifted legal hold or a deleted
version. A receipt therefore outlives its version, until the messages that it excludes are refused for their age.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, NamedTuple

from dataplane.errors import DomainError
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import REPLICA_RECEIPT, statement

_LEASE_SECONDS: Final = 30
"""How long a message that shows no progress holds back a newer one."""
_RENEW_SECONDS: Final = 5
_EXPIRED: Final = "now() - make_interval(secs => %(keep_seconds)s::float8)"
_STAMP: Final = "%(term)s::bigint, %(change)s::bigint, %(sent)s::float8"
_OWN: Final = f"replica = %(replica)s::bytea AND (term, change, sent) = ({_STAMP})"

_OPEN = statement(
    f"""
    INSERT INTO {REPLICA_RECEIPT} AS known (replica, term, change, sent, touched, is_open)
    VALUES (%(replica)s::bytea, {_STAMP}, now(), true)
    ON CONFLICT (replica) DO UPDATE SET (term, change, sent, touched, is_open) = ({_STAMP}, now(), true)
    WHERE known.touched < {_EXPIRED} OR (
        (known.term, known.change, known.sent) < ({_STAMP})
        AND (NOT known.is_open OR known.touched < now() - interval '{_LEASE_SECONDS} seconds')
    )
    RETURNING true
    """
)
_RENEW = statement(f"UPDATE {REPLICA_RECEIPT} SET touched = now() WHERE {_OWN} RETURNING true")
_CLOSE = statement(
    f"""
    WITH expired AS (
        DELETE FROM {REPLICA_RECEIPT} WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM {REPLICA_RECEIPT} WHERE touched < {_EXPIRED} AND replica <> %(replica)s::bytea
            ORDER BY touched LIMIT 16 FOR UPDATE SKIP LOCKED
        ))
    )
    UPDATE {REPLICA_RECEIPT} SET is_open = false WHERE {_OWN} RETURNING true
    """
)


class OutOfTurnError(Exception):
    """The message is not the newest, or an older one is still running. A genuine sender makes a new one later."""

    def __init__(self) -> None:
        super().__init__("The destination's region has another message about this version.")


class Stamp(NamedTuple):
    """The place of a message among those about its replica. Clocks only order messages about the same state."""

    term: int
    """The `term` of the original's bucket, because each region numbers its changes itself."""
    change: int
    sent: float


class Receipt:
    def __init__(self, pool: MetadataPool, parameters: dict[str, Any]) -> None:
        self._pool = pool
        self._parameters = parameters
        self._renewed_at = time.monotonic()

    async def keep(self) -> None:
        """Call this after each wait for the sender. Raises `OutOfTurnError` if a newer message has taken over."""
        if (now := time.monotonic()) - self._renewed_at >= _RENEW_SECONDS:
            if not await self._pool.fetch(_RENEW, self._parameters):
                raise OutOfTurnError
            self._renewed_at = now


class ReplicaReceipts:
    def __init__(self, pool: MetadataPool, max_age_seconds: float) -> None:
        """`max_age_seconds` is how long before and after its time a message is accepted."""
        self._pool = pool
        self._keep_seconds = 3.0 * max_age_seconds

    @asynccontextmanager
    async def turn(self, names: tuple[int | str, ...], stamp: Stamp) -> AsyncIterator[Receipt]:
        """Keep other messages from the replica with these `names` during the block. Raises `OutOfTurnError`."""
        replica = hashlib.sha256(json.dumps(names).encode()).digest()
        parameters = {"replica": replica, "keep_seconds": self._keep_seconds, **stamp._asdict()}
        receipt = Receipt(self._pool, parameters)
        if not await self._pool.fetch(_OPEN, parameters):
            raise OutOfTurnError
        try:
            yield receipt
        finally:
            with suppress(DomainError):  # The lease ends by itself.
                await self._pool.fetch(_CLOSE, parameters)
