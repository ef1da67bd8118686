"""Identifies the request that changes an object, so that the journal can record it for event notifications."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final, TypedDict


class ChangeOrigin(TypedDict):
    principal: str
    """The caller's access key, the name of the user or role behind a derived credential, or "" if anonymous."""
    address: str
    request_id: str


current_origin: Final[ContextVar[ChangeOrigin | None]] = ContextVar("change_origin", default=None)
"""The origin of the current request, or None if its bucket has no notification rules."""
