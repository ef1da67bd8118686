"""Logs the failed requests of every API, so that they can be found by their request ID.

The lines go only to the regional database. Each kind of failure has its own rate limit and its own share of the stored
lines, so a flood of one kind costs little and does not displace the others. Within a kind, the same holds for
the tenants.
"""

from __future__ import annotations

import logging
import re
import time
from collections import defaultdict
from typing import Final, NamedTuple
from urllib.parse import quote

from dataplane.contracts.log_lines import FAILURE_LOGGER, FailureKind
from dataplane.errors import InvalidArgument, Overloaded
from dataplane.runtime.token_bucket import TokenBucket

PER_SECOND: Final = 10
BURST: Final = 200
_TENANTS_AT_FULL_RATE: Final = 4
_MAX_RESOURCE_CHARACTERS: Final = 1100
_MAX_TEXT_CHARACTERS: Final = 500
_ROUTINE_STATUSES: Final = frozenset((404, 412, 416, 499))
_THROTTLED_CODES: Final = frozenset(("SlowDown", Overloaded.__name__))
_QUOTED_DOCUMENT: Final = re.compile(r"""[\[{]\s*["'].*""", re.DOTALL)
"""A part of a request that a message repeats, such as a condition of an upload form. It can contain a secret."""
_logger = logging.getLogger(FAILURE_LOGGER)


class Failure(NamedTuple):
    code: str = ""
    detail: str = ""
    """What the client was told. Its tenant's administrators may read it."""
    cause: str = ""
    """The internal cause of a server error, which only super admins may read."""

    @classmethod
    def of(cls, error: BaseException, status: int, code: str = "") -> Failure:
        """Describe an error without the value that it refuses, which can be a secret."""
        text = f"{error.name}: {error.reason}" if isinstance(error, InvalidArgument) else str(error)
        code = code or type(error).__name__
        return cls(code, cause=text) if status >= 500 else cls(code, text)


def kind_of(status: int, *, is_anonymous: bool, code: str = "") -> FailureKind:
    if code in _THROTTLED_CODES:
        return FailureKind.THROTTLED
    if status >= 500:
        return FailureKind.SERVER
    if is_anonymous:
        return FailureKind.ANONYMOUS
    if status == 403:
        return FailureKind.DENIED
    return FailureKind.ROUTINE if status in _ROUTINE_STATUSES else FailureKind.CLIENT


def _limit(shares: int = 1) -> TokenBucket:
    return TokenBucket(shares * PER_SECOND, time.monotonic(), capacity=shares * BURST)


class FailureLog:
    def __init__(self) -> None:
        self._kinds = {kind: _limit(_TENANTS_AT_FULL_RATE) for kind in FailureKind}
        self._tenants: defaultdict[tuple[FailureKind, int | None], TokenBucket] = defaultdict(_limit)

    def admits(self, kind: FailureKind, tenant_id: int | None = None) -> bool:
        """Return whether one more failure may be added. Ask before gathering its fields."""
        limits = self._tenants[kind, tenant_id], self._kinds[kind]
        now = time.monotonic()
        return all(limit.try_take(1, now) for limit in limits)

    def add(self, kind: FailureKind, request_id: str, failure: Failure, *, resource: str, **fields: object) -> None:
        """Log a failure. `resource` must not include a query, because presigned URLs are secret."""
        fields |= {
            "kind": kind.value,
            "request_id": request_id,
            # The encoding keeps the log's redaction from altering a key such as "basic training.pdf".
            "resource": quote(resource[:_MAX_RESOURCE_CHARACTERS], errors="replace"),
            "error": failure.code,
            "detail": _QUOTED_DOCUMENT.sub("...", failure.detail[:_MAX_TEXT_CHARACTERS]),
            "cause": failure.cause[:_MAX_TEXT_CHARACTERS],
        }
        _logger.info("A request failed", extra=fields)
