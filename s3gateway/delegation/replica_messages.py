"""The messages in which a region has another one write replicas. `dataplane.standby.channel` encrypts them.

A request is a JSON document with the mandate of the rule's author, followed by any content. It carries no rights: the
destination's region looks those up, and names buckets only by ID.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import asdict
from datetime import datetime
from typing import Any, Final

from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import ObjectHeaders, ObjectVersion
from dataplane.objects.reread import PartOutline
from s3gateway.regions.forwarded_requests import PATH_PREFIX

REPLICA_PATH: Final = PATH_PREFIX + b"replica"
REQUEST: Final = b"anvil/v1/replica-request"
MAX_FRAME_BYTES: Final = 8 << 20
"""The limit for a frame, which fits the description of 10,000 parts."""
SMALL_BYTES: Final = 256 << 10
"""Content up to this size is sent at once. Larger content is sent once the destination has asked for it."""
_PLAIN_FIELDS: Final = ("key", "version_id", "size", "etag", "storage_class", "owner", "lock_mode", "legal_hold", "acl")


class Failure(enum.StrEnum):
    """Why a request had no result. The values are sent."""

    CONTENT_NEEDED = "content needed"
    LATER = "later"
    DOWN = "down"
    PERMANENT = "permanent"
    VERSION = "version"
    RULES = "rules"


def write_version(version: ObjectVersion) -> dict[str, Any]:
    """Describe what a replica inherits from a version. Dates become text when the frame is written."""
    return {
        **{name: getattr(version, name) for name in _PLAIN_FIELDS},
        "user_metadata": dict(version.user_metadata),
        "tags": dict(version.tags),
        "last_modified": version.last_modified,
        "retain_until": version.retain_until,
        "headers": asdict(version.headers),
        "checksum": _write_checksum(version.checksum),
        "parts": [(part.number, part.size, part.etag, _write_checksum(part.checksum)) for part in version.parts],
    }


def read_version(bucket_id: int, fields: Mapping[str, Any]) -> tuple[ObjectVersion, list[PartOutline]]:
    """Return the version, which has no content, and its parts."""
    version = ObjectVersion(
        bucket_id,
        **{name: fields[name] for name in _PLAIN_FIELDS},
        user_metadata=fields["user_metadata"],
        tags=fields["tags"],
        last_modified=datetime.fromisoformat(fields["last_modified"]),
        retain_until=fields["retain_until"] and datetime.fromisoformat(fields["retain_until"]),
        headers=ObjectHeaders(**fields["headers"]),
        checksum=_read_checksum(fields["checksum"]),
    )
    parts = [PartOutline(number, size, etag, _read_checksum(each)) for number, size, etag, each in fields["parts"]]
    return version, parts


def _write_checksum(checksum: Checksum | None) -> list[str] | None:
    return None if checksum is None else [checksum.algorithm, checksum.value, checksum.type]


def _read_checksum(fields: list[str] | None) -> Checksum | None:
    return None if fields is None else Checksum(ChecksumAlgorithm(fields[0]), fields[1], ChecksumType(fields[2]))
