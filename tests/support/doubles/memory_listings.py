"""Builds the pages of listings for `MemoryMetadata`."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import fields
from typing import Any

from dataplane.contracts.objects import ObjectVersion, UploadRecord


def page_of[Row: (ObjectVersion, UploadRecord)](
    rows: Iterable[Row], prefix: str, delimiter: str, after: str, limit: int
) -> tuple[tuple[Row, ...], tuple[str, ...], str | None, str | None]:
    """Return a page's rows, its common prefixes, and the key and ID after which the next page starts.

    `rows` must be sorted and begin after the previous page, which ended with the key or common prefix `after`.
    """
    found: list[Row] = []
    prefixes: list[str] = []
    last: tuple[str | None, str | None] = (None, None)
    for row in rows:
        end = row.key.find(delimiter, len(prefix)) if delimiter else -1
        common = row.key[: end + len(delimiter)] if end >= 0 else ""
        if not row.key.startswith(prefix) or (common and (common in prefixes or after.startswith(common))):
            continue
        if len(found) + len(prefixes) == limit:
            return tuple(found), tuple(prefixes), *last
        if common:
            prefixes.append(common)
            last = (common, None)
        else:
            found.append(row)
            last = (row.key, row.upload_id if isinstance(row, UploadRecord) else row.version_id)
    return tuple(found), tuple(prefixes), None, None


def listed_as(kind: type[Any], versions: Iterable[ObjectVersion]) -> tuple[Any, ...]:
    """Convert versions to listing entries of the given dataclass."""
    return tuple(kind(**{field.name: getattr(version, field.name) for field in fields(kind)}) for version in versions)
