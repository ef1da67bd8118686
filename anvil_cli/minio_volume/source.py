"""Presents the directories of a stopped MinIO as the source of an import."""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from http.client import HTTPMessage
from itertools import accumulate
from pathlib import Path

from anvil.s3.client import ObjectPath
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import FatalError, NotFoundError
from anvil.s3.part_plan import PartRange
from anvil_cli.minio_volume.activity import last_activity
from anvil_cli.minio_volume.configuration import VolumeConfiguration
from anvil_cli.minio_volume.content import VolumeObject
from anvil_cli.minio_volume.drives import find_drives
from anvil_cli.minio_volume.erasure_layout import ErasureLayout
from anvil_cli.minio_volume.errors import UnreadableData, parsing
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.layout import Finding, FoundObject, Layout, ReadableVersion
from anvil_cli.minio_volume.plain_layout import PlainLayout
from anvil_cli.minio_volume.pools import require_all_pools
from anvil_cli.minio_volume.server_settings import ServerSettings, read_server_settings
from anvil_cli.minio_volume.unknown_files import find_unknown_files
from anvil_cli.s3_import.attributes import VersionAttributes
from anvil_cli.s3_import.listing import ImportListingEntry
from anvil_cli.s3_import.report import ImportOutcome, ImportReport
from anvil_cli.s3_import.stores import VOLUME_PREFIX
from anvil_cli.s3_import.version_reader import SourcePart, VersionReader
from anvil_cli.transfers.workers import TransferPool

VOLUME_JOBS = 32
"""The default number of threads. They hold little memory, and the target commits their small objects in batches."""
_MAX_PART_BYTES = 5 << 30


class _LastKey(threading.local):
    """The versions of the key that a thread works on."""

    place: ObjectPath | None = None
    versions: Mapping[str, ReadableVersion] = {}


class MinioVolume:
    """An `ImportSource`. It only reads its directories."""

    def __init__(self, paths: Sequence[Path], secrets: MinioSecrets, environ: Mapping[str, str] = os.environ) -> None:
        """Find the drives. Raises `CommandFailed` if so many are missing that objects could go unnoticed."""
        self.secrets = secrets
        self.drives = find_drives(paths)
        self.identity = VOLUME_PREFIX + self.drives.deployment
        self.opened_at_activity = last_activity(self.drives.present)
        self._layout: Layout = (
            ErasureLayout(self.drives.sets) if self.drives.sets else PlainLayout(str(self.drives.present[0]))
        )
        self.configuration = VolumeConfiguration(self._layout, secrets)
        self._settings = lru_cache(maxsize=1)(self.configuration.bucket_settings)
        self._last = _LastKey()
        self._environ = environ
        if self.drives.pools:
            require_all_pools(self.drives.pools, self.configuration)

    @cached_property
    def server_settings(self) -> ServerSettings:
        return read_server_settings(self.configuration, self._environ)

    def unknown_files(self) -> Iterator[str]:
        """Yield the paths below `.minio.sys` whose purpose is unknown. Raises `UnreadableData`."""
        return find_unknown_files(self.drives, self.configuration, self.bucket_names())

    def require_unchanged(self) -> None:
        if last_activity(self.drives.present) != self.opened_at_activity:
            raise FatalError("MinIO has written to the volume meanwhile. Stop it, and run the command again")

    def scan(self, bucket: str) -> Iterator[ImportListingEntry | Finding]:
        for found in self._layout.walk(bucket):
            yield from [found] if isinstance(found, Finding) else self._entries(bucket, found)

    def bucket_names(self) -> list[str]:
        return self._layout.bucket_names()

    def is_missing(self, bucket: str) -> bool:
        return bucket not in self.bucket_names()

    def product(self, place: ObjectPath) -> str:
        return "minio"

    def document(self, path: str, name: str, query: Mapping[str, str] | None = None) -> str | None:
        return self._settings(path.removeprefix("/")).get(name)

    def quota(self, bucket: str) -> int:
        with parsing("its quota"):
            fields = json.loads(self._settings(bucket).get("quota", "{}"))
            return int(fields.get("size") or fields.get("quota") or 0)

    def listing(self, place: ObjectPath, report: ImportReport) -> Iterator[ImportListingEntry]:
        assert not place.key
        for found in self.scan(place.bucket):
            if isinstance(found, Finding):
                outcome = ImportOutcome.FAILED if found.is_loss else ImportOutcome.LEFTOVER
                report.add(outcome, f"{place.bucket}/{found.key}", found.detail)
            else:
                yield found

    def attributes(self, version: ImportListingEntry, *, has_object_lock: bool) -> VersionAttributes:
        if version.is_marker:
            return VersionAttributes()
        found = self._open(version).attributes()
        return found if has_object_lock else VersionAttributes(found.tags)

    def reader(self, version: ImportListingEntry, etag: str = "") -> VersionReader:
        return _VolumeReader(version, self._open(version))

    def _open(self, version: ImportListingEntry) -> VolumeObject:
        last, place = self._last, version.place
        if last.place != place:
            last.versions = {each.stored.id: each for each in self._layout.versions(place.bucket, place.key)}
            last.place = place
        if version.version_id not in last.versions:
            raise NotFoundError(404, "NoSuchVersion", "The volume no longer has this version.")
        return VolumeObject(place, last.versions[version.version_id], self.secrets)

    def _entries(self, bucket: str, found: FoundObject) -> Sequence[ImportListingEntry | Finding]:
        place = ObjectPath(bucket, found.key)
        try:
            versions = [VolumeObject(place, each, self.secrets) for each in found.versions]
        except UnreadableData as error:
            return [Finding(found.key, str(error))]
        return [
            ImportListingEntry(
                place, each.stored.id, each.size, each.etag, each.stored.modified, each.stored.is_marker, not position
            )
            for position, each in enumerate(versions)
        ]


@dataclass(frozen=True, slots=True)
class _VolumeReader:
    version: ImportListingEntry
    content: VolumeObject
    buffered_bytes: int = 1 << 20
    has_stable_etag: bool = True

    @property
    def has_content_etag(self) -> bool:
        return self.content.has_content_etag

    def head(self) -> BufferedResponse:
        headers = HTTPMessage()
        for name, value in self.content.headers().items():
            headers[name] = value.encode().decode("latin-1")
        return BufferedResponse(200, headers, b"")

    def whole(self) -> tuple[BufferedResponse, bytes]:
        return self.head(), b"".join(self.blocks(0, self.version.size))

    def blocks(self, start: int, length: int) -> Iterator[bytes]:
        return self.content.read(start, length)

    def parts(self, workers: TransferPool) -> list[SourcePart] | None:
        sizes, (_, checksums) = self.content.part_sizes, self.content.checksums()
        if max(sizes) > _MAX_PART_BYTES:
            return None
        spans = map(PartRange, range(1, len(sizes) + 1), accumulate(sizes, initial=0), sizes, strict=False)
        return [SourcePart(span, checksums[index] if checksums else None) for index, span in enumerate(spans)]
