"""Lists the versions in a store, and chooses the id and time that each gets at the target."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import groupby
from typing import Final

from anvil.s3 import protocol
from anvil.s3.client import ObjectPath, S3Client
from dataplane.contracts.guards import ObservedVersion
from dataplane.metadata.records.version_ids import can_preserve_id, derived_id, id_timestamp

NULL: Final = "null"
TICK: Final = timedelta(microseconds=1)
_EMPTY_MD5: Final = "d41d8cd98f00b204e9800998ecf8427e"
"""The ETag of an empty object, which SeaweedFS omits from listings."""


@dataclass(frozen=True, slots=True)
class ImportListingEntry:
    """An object version or delete marker in a listing."""

    place: ObjectPath
    version_id: str
    size: int
    etag: str
    modified: datetime
    is_marker: bool = False
    is_latest: bool = True
    owner: str = ""
    needs_id: bool = True
    """Whether requests must include `versionId`.

    It is False for a source bucket that never had versioning, whose store may reject the parameter.
    """

    def __str__(self) -> str:
        return str(self.place) if self.version_id == NULL else f"{self.place} (version {self.version_id})"

    @property
    def observed(self) -> ObservedVersion:
        return ObservedVersion(self.modified.replace(microsecond=0), self.etag)

    def predates(self, bucket_created: datetime) -> bool:
        """Return whether the version is older than its bucket, which shows that it was imported."""
        return self.modified + timedelta(seconds=1) < bucket_created

    @property
    def query(self) -> dict[str, str]:
        return {"versionId": self.version_id} if self.needs_id or self.version_id != NULL else {}


@dataclass(frozen=True, slots=True)
class SourceVersion:
    listed: ImportListingEntry
    created: datetime
    """The version's timestamp at the target. It also orders versions that the source lists with the same time."""
    target_id: str
    derived_id: str
    """The id to use if the source's version id cannot be preserved. Earlier releases used it for every version."""


def source_versions(listing: Iterable[ImportListingEntry]) -> Iterator[SourceVersion]:
    """Yield each listed version with its id and timestamp at the target."""
    for _, group in groupby(listing, key=lambda each: (each.place.key, each.modified)):
        previous: datetime | None = None
        for position, version in enumerate(reversed(list(group))):  # Stores list the newest version first.
            derived = derived_id(version.modified + position * TICK, f"{version.place} {version.version_id}")
            created = _time_in_id(version) or (version.modified if previous is None else previous + TICK)
            if version.version_id == NULL or can_preserve_id(version.version_id, created):
                yield SourceVersion(version, created, version.version_id, derived)
            else:
                created = version.modified + position * TICK
                yield SourceVersion(version, created, derived, derived)
            previous = created


def _time_in_id(version: ImportListingEntry) -> datetime | None:
    """Return the exact time of a version that comes from another Anvil."""
    created = id_timestamp(version.version_id)
    return created if created and created.replace(microsecond=0) == version.observed.modified else None


def list_versions(store: S3Client, place: ObjectPath) -> Iterator[ImportListingEntry]:
    """Yield all versions under `place`.

    Raise `CommandFailed` if the listing is incomplete, because the missing entries would look like deletions.
    """
    for entry in store.versions(place):
        if isinstance(entry, protocol.Version):
            yield _version(entry, place.bucket)


def _version(entry: protocol.Version, bucket: str) -> ImportListingEntry:
    return ImportListingEntry(
        ObjectPath(bucket, entry.key),
        entry.id or NULL,
        0 if entry.is_marker else entry.size,
        "" if entry.is_marker else entry.etag or ("" if entry.size else _EMPTY_MD5),
        entry.modified,
        entry.is_marker,
        entry.is_latest,
        entry.owner,
    )
