"""The attributes of a version that change without a new version: tags, retention and legal hold."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from urllib.parse import quote, urlencode

from anvil.s3.client import S3Client
from anvil.s3.protocol import content_md5, legal_hold_body, retention_body, tagging_body
from anvil_cli.s3_import.documents import DocumentSource, read_xml
from anvil_cli.s3_import.listing import ImportListingEntry
from dataplane.replication.rules import IMPORT_OF

ATTRIBUTE_NAMES: Final = ("hold", "retention", "tags")
"""The fields of `VersionAttributes`, in the order in which they are updated."""


@dataclass(frozen=True, slots=True)
class VersionAttributes:
    tags: tuple[tuple[str, str], ...] = ()
    retention: tuple[str, str] | None = None
    """The mode and the ISO 8601 end of a retention that has not expired."""
    hold: bool = False

    def to_json(self) -> str:
        return json.dumps([self.tags, self.retention, self.hold])

    @classmethod
    def from_json(cls, text: str) -> VersionAttributes:
        tags, retention, hold = json.loads(text)
        return cls(tuple(map(tuple, tags)), unexpired_retention(*retention) if retention else None, hold)

    def describe(self, name: str) -> str:
        if name == "hold":
            return "a legal hold" if self.hold else "no legal hold"
        if name == "retention":
            return "{} retention until {}".format(*self.retention) if self.retention else "no retention"
        return f"the tags {dict(self.tags)}" if self.tags else "no tags"

    def headers(self) -> dict[str, str]:
        """Return the headers that give a new version these attributes."""
        headers = {"x-amz-tagging": urlencode(self.tags, quote_via=quote)} if self.tags else {}
        if self.retention:
            headers["x-amz-object-lock-mode"], headers["x-amz-object-lock-retain-until-date"] = self.retention
        if self.hold:
            headers["x-amz-object-lock-legal-hold"] = "ON"
        return headers


def read_attributes(store: DocumentSource, version: ImportListingEntry, *, has_object_lock: bool) -> VersionAttributes:
    """Read a version's tags, retention and legal hold from their subresources.

    HEAD is not used, because it follows links and silently omits what the caller may not read.
    """
    if version.is_marker:
        return VersionAttributes()
    path = f"/{version.place}"
    tagging = read_xml(store, path, "tagging", version.query)
    found = () if tagging is None else tagging.iter("Tag")
    tags = tuple(sorted((tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in found))
    if not has_object_lock:
        return VersionAttributes(tags)
    retention = read_xml(store, path, "retention", version.query)
    hold = read_xml(store, path, "legal-hold", version.query)
    return VersionAttributes(
        tags,
        None
        if retention is None
        else unexpired_retention(retention.findtext("Mode"), retention.findtext("RetainUntilDate")),
        hold is not None and hold.findtext("Status") == "ON",
    )


def write_attribute(store: S3Client, version: ImportListingEntry, name: str, attributes: VersionAttributes) -> None:
    """Set one attribute. A retention can only be added or extended, because governance is never bypassed."""
    if name == "hold":
        subresource, body = "legal-hold", legal_hold_body(on=attributes.hold)
    elif name == "retention":
        subresource, body = "retention", retention_body(*(attributes.retention or ("", "")))
    else:
        subresource, body = "tagging", tagging_body(attributes.tags)
    query, headers = {subresource: "", "versionId": version.version_id}, content_md5(body) | {IMPORT_OF: name}
    store.connection.request("PUT", f"/{version.place}", query, headers=headers, body=body)


def extends_retention(wanted: tuple[str, str] | None, present: tuple[str, str] | None) -> bool:
    """Return whether a retention can replace the present one without a bypass."""
    return wanted is not None and (present is None or (wanted[0] == present[0] and wanted[1] >= present[1]))


def unexpired_retention(mode: str | None, until: str | None) -> tuple[str, str] | None:
    """Return a retention in the form of `VersionAttributes`, or None if it has ended. Raises ValueError."""
    if not mode or not until:
        return None
    end = datetime.fromisoformat(until).astimezone(UTC)
    return (mode.upper(), end.isoformat(timespec="milliseconds")[:-6] + "Z") if end > datetime.now(UTC) else None
