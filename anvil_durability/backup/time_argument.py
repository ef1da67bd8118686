"""Parses the time that selects a backup."""

from __future__ import annotations

import re
from calendar import monthrange
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from anvil_durability.backup.targets.base import BackupFailed

_TIME: Final = re.compile(
    r"(\d{4})(?:-?(\d\d)(?:-?(\d\d)"
    r"(?:[T ](\d\d)(?::?(\d\d)(?::?(\d\d)(?:[.,]\d+)?)?)?(Z|[+-]\d\d(?::?\d\d)?)?)?"
    r")?)?",
    re.ASCII,
)


def last_second_of(text: str) -> datetime:
    """Return the last second covered by a possibly truncated ISO 8601 time. The default time zone is UTC."""
    if match := _TIME.fullmatch(text):
        year, month, day, hour, minute, second, zone = match.groups()
        with suppress(ValueError, OverflowError):
            month = month or "12"
            day = day or monthrange(int(year), int(month))[1]
            complete = f"{year}-{month}-{day}T{hour or 23}:{minute or 59}:{second or 59}{zone or 'Z'}"
            return datetime.fromisoformat(complete).astimezone(UTC)
    raise BackupFailed(
        f"{text!r} is not a time. Write it as 20261231T235959Z, 2026-12-31T23:59 or 2026-12-31 (UTC by default)."
    )
