"""The text of an object as an index receives it, and the reasons why text can be missing."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from datetime import datetime
from typing import Final

MAX_TEXT_BYTES: Final = 16 << 20
"""The maximum amount of text that is indexed for one document, in UTF-8 bytes."""


class MissingTextReason(enum.StrEnum):
    """Why an object has no searchable text, or not all of it. The values are stored and shown to users."""

    BINARY = "binary"
    PICTURE = "picture"
    EMPTY = "empty"
    INCOMPLETE = "incomplete"
    """Part of the text is indexed."""
    ENCRYPTED = "encrypted"
    DAMAGED = "damaged"
    SCANNED = "scanned"
    TOO_LARGE = "too-large"
    UNSUPPORTED = "unsupported"
    NOT_CONFIGURED = "not-configured"
    UNREADABLE = "unreadable"
    """The store failed to read the object. Another attempt may succeed."""

    @property
    def is_failure(self) -> bool:
        """Return whether the object probably has text that a search misses."""
        return self not in EXPECTED_REASONS


EXPECTED_REASONS: Final = frozenset((MissingTextReason.BINARY, MissingTextReason.PICTURE, MissingTextReason.EMPTY))


@dataclass(frozen=True, slots=True)
class ObjectText:
    """The text extracted from an object. If any is missing, `reason` is a code and `detail` a message that say why."""

    key: str
    written: datetime
    bucket_id: int
    text: str = ""
    reason: MissingTextReason | None = None
    detail: str = ""
