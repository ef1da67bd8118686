"""Encodes ZedTokens, which SpiceDB clients store to identify a point in a tenant's relationship history.

A watch that starts at the token of an `authzed.api.v1` response receives every change that the response did not
reflect.
"""

from __future__ import annotations

from base64 import urlsafe_b64encode
from datetime import UTC, datetime, timedelta
from typing import Final

from authzed.api.v1.core_pb2 import ZedToken

from dataplane.errors import InvalidArgument, RegionCutOff
from dataplane.relations.changes import ChangeLogPosition
from dataplane.relations.port import RelationshipStore
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.runtime.url_safe_base64 import decode_url_safe

TOKEN_CACHE_SECONDS: Final = 5.0
"""The maximum age of the token in a check response, as in SpiceDB. A watch from it may repeat some changes."""
_MAX_CACHED_TENANTS: Final = 10_000
_VERSION: Final = "1"
_UNIX_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_EPOCH_CHARACTERS: Final = 16
_MAX_NUMBER: Final = 2**63 - 1


def encode_zed_token(moment: ChangeLogPosition) -> ZedToken:
    parts = (_VERSION, moment.epoch[:_EPOCH_CHARACTERS], moment.number, int(moment.since.timestamp()))
    return ZedToken(token=urlsafe_b64encode("/".join(map(str, parts)).encode()).decode())


def decode_zed_token(token: ZedToken) -> ChangeLogPosition:
    """Decode a ZedToken to a change log position. Raises `InvalidArgument` if it is malformed.

    The position holds only a prefix of the database epoch, so compare it with `matches_epoch`.
    """
    try:
        version, epoch, number, seconds = decode_url_safe(token.token).decode("ascii").split("/")
        moment = ChangeLogPosition(epoch, int(number), _UNIX_EPOCH + timedelta(seconds=int(seconds)))
        if version == _VERSION and 0 <= moment.number <= _MAX_NUMBER:
            return moment
    except ValueError, OverflowError:
        pass
    shown = token.token[:100]
    raise InvalidArgument("token", shown, "pass one that a reply of this store brought, and none of an older version")


def matches_epoch(moment: ChangeLogPosition, epoch: str) -> bool:
    """Return whether a decoded token belongs to the given database epoch, which a restore or a failover changes."""
    return moment.epoch == epoch[:_EPOCH_CHARACTERS]


class RelationTokens:
    def __init__(self, relations: RelationshipStore, clock: Clock = SYSTEM_CLOCK) -> None:
        self._relations = relations
        self._clock = clock
        self._cache: dict[int, tuple[float, ZedToken]] = {}

    async def now(self, tenant_id: int) -> ZedToken:
        """Return a token for the tenant's latest change. Call this before the read that the token describes."""
        try:
            token = encode_zed_token(await self._relations.latest(tenant_id))
        except RegionCutOff:  # Reads go on. The region's copy has no change log, so no watch can begin at this token.
            token = encode_zed_token(ChangeLogPosition("copy", 0, _UNIX_EPOCH))
        if len(self._cache) >= _MAX_CACHED_TENANTS:
            self._cache.clear()
        self._cache[tenant_id] = (self._clock.monotonic() + TOKEN_CACHE_SECONDS, token)
        return token

    async def recent(self, tenant_id: int) -> ZedToken:
        """Return a token like `now`, but from a cache, so that the database is queried only every few seconds."""
        good_until, token = self._cache.get(tenant_id, (0.0, None))
        return token if token is not None and self._clock.monotonic() < good_until else await self.now(tenant_id)
