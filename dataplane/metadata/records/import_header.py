"""Formats and parses the `x-anvil-import-of` header, which `anvil import s3` sends to the gateway.

Format: `id=ID&created=TIME[&current=TIME/ETAG][&replaces=TIME/ETAG][&default-retention=skip][&noncurrent=true]
[&etag=ETAG]`, encoded as a query string, with ISO 8601 times. Unknown fields are rejected, because they may be
conditions.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final
from urllib.parse import parse_qsl, urlencode

from dataplane.contracts.guards import ImportedVersion, ObservedVersion
from dataplane.contracts.objects import NULL_VERSION
from dataplane.metadata.records.version_ids import can_preserve_id

_FIELDS: Final = frozenset(("id", "created", "current", "replaces", "default-retention", "noncurrent", "etag"))
_ETAG: Final = re.compile(r"[0-9a-f]{32}(-[1-9][0-9]{0,4})?")
_EARLIEST: Final = datetime(1970, 1, 1, tzinfo=UTC)


def format_import_header(imported: ImportedVersion) -> str:
    fields = {"id": imported.version_id or "null", "created": imported.created.isoformat()}
    for name, observed in (("current", imported.current), ("replaces", imported.replaces)):
        if observed is not None:
            fields[name] = f"{observed.modified.isoformat()}/{observed.etag}"
    if imported.skips_default_retention:
        fields["default-retention"] = "skip"
    if imported.is_noncurrent:
        fields["noncurrent"] = "true"
    if imported.etag:
        fields["etag"] = imported.etag
    return urlencode(fields)


def parse_import_header(value: str) -> ImportedVersion:
    """Parse an `x-anvil-import-of` value. If it is invalid, raise ValueError with a message for the client."""
    pairs = parse_qsl(value, keep_blank_values=True)
    fields = dict(pairs)
    if len(fields) < len(pairs) or not {"id", "created"} <= fields.keys() <= _FIELDS:
        raise ValueError(f"It needs id and created, and may have each of these once: {', '.join(sorted(_FIELDS))}.")
    if fields.get("default-retention", "skip") != "skip" or fields.get("noncurrent", "true") != "true":
        raise ValueError("The only value of default-retention is skip, and that of noncurrent is true.")
    if "etag" in fields and not _ETAG.fullmatch(fields["etag"]):
        raise ValueError("The field etag must have 32 hexadecimal digits, and may end in a number of parts.")
    created = _time("created", fields["created"])
    is_null = fields["id"] == "null"
    if not is_null and not can_preserve_id(fields["id"], created):
        raise ValueError("A version with this time cannot have this id.")
    if not is_null and "replaces" in fields:
        raise ValueError("Only the null version can be replaced.")
    return ImportedVersion(
        NULL_VERSION if is_null else fields["id"],
        created,
        _observed(fields, "current"),
        _observed(fields, "replaces"),
        skips_default_retention="default-retention" in fields,
        is_noncurrent="noncurrent" in fields,
        etag=fields.get("etag", ""),
    )


def _observed(fields: dict[str, str], name: str) -> ObservedVersion | None:
    if name not in fields:
        return None
    time, _, etag = fields[name].partition("/")
    return ObservedVersion(_time(name, time), etag)


def _time(name: str, text: str) -> datetime:
    try:
        time = datetime.fromisoformat(text)
        if time.tzinfo is not None and time >= _EARLIEST:
            return time.astimezone(UTC)
    except ValueError, OverflowError:
        pass
    raise ValueError(f"The field {name} must be an ISO 8601 time since 1970, with a time zone.")
