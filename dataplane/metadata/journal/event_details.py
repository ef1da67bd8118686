"""Builds the journal's `details` column, which holds the origin of a change and the attributes of its version.

Notifications are built later, when the request has ended and the version may be gone.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from dataplane.contracts.change_origin import ChangeOrigin, current_origin
from dataplane.metadata.records.rows import json_or_none

ORIGIN: Final = "(SELECT %(origin)s::text::jsonb)"
"""The SQL for the value of `origin_parameter`. As a subquery, it is parsed once for all rows."""
BATCH_ORIGIN: Final = f"({ORIGIN} -> (bucket_id || '/' || key))"
"""The SQL for the entry of `batch_origin_parameter` that belongs to a version row."""


class BatchItem(Protocol):
    @property
    def bucket_id(self) -> int: ...

    @property
    def key(self) -> str: ...

    @property
    def origin(self) -> ChangeOrigin | None: ...


def returned_details(origin: str = ORIGIN) -> str:
    """Return the RETURNING item `details` of a version row. Only a complete origin gets the attributes."""
    attributes = "jsonb_build_array(content_type, headers, user_metadata, storage_class)"
    complete = f"jsonb_set({origin}, '{{attributes}}', {attributes})"
    return f"CASE WHEN {origin} ? 'request_id' THEN {complete} ELSE {origin} END AS details"


def origin_parameter() -> dict[str, str | None]:
    return {"origin": json_or_none(current_origin.get() or {})}


def batch_origin_parameter(items: Iterable[BatchItem]) -> dict[str, str | None]:
    return {"origin": json_or_none({f"{item.bucket_id}/{item.key}": item.origin for item in items if item.origin})}
