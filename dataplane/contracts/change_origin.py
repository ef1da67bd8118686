"""Identifies the request that changes an object, so that the journal can record it for event notifications."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final, NotRequired, TypedDict


class ChangeOrigin(TypedDict):
    principal: str
    """The caller's access key, the name of the user or role behind a derived credential, or "" if anonymous."""
    address: NotRequired[str]
    request_id: NotRequired[str]
    """Like the address, it is recorded only for buckets with notification rules, to keep the journal small."""


current_origin: Final[ContextVar[ChangeOrigin | None]] = ContextVar("change_origin", default=None)
"""The origin of the current request, or None for background work."""
