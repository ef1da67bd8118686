"""Defines what an import reads from its source, and implements that for S3 stores."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Final, Protocol

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import read_buckets, read_versions, versions_query
from anvil_cli.s3_import.attributes import VersionAttributes, read_attributes
from anvil_cli.s3_import.documents import read_text
from anvil_cli.s3_import.listing import ImportListingEntry, list_versions
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.report import ImportReport
from anvil_cli.s3_import.version_reader import S3VersionReader, VersionReader

VOLUME_PREFIX: Final = "minio-volume:"
"""The start of a volume's identity, which MinIO's deployment ID follows."""


class ImportSource(Protocol):
    """A store, or the files of one. All methods are thread-safe, and may raise `CommandFailed`."""

    @property
    def identity(self) -> str:
        """The text that selects the journal."""

    def bucket_names(self) -> list[str]: ...

    def is_missing(self, bucket: str) -> bool:
        """Return whether the bucket certainly does not exist."""

    def product(self, place: ObjectPath) -> str:
        """Return the product's name in lower case, after checking that the bucket can be listed."""

    def document(self, path: str, name: str, query: Mapping[str, str] | None = None) -> str | None:
        """Return a subresource as S3 sends it, or None if there is none."""

    def quota(self, bucket: str) -> int: ...

    def listing(self, place: ObjectPath, report: ImportReport) -> Iterator[ImportListingEntry]:
        """Yield all versions, those of one key together and newest first. Report any key that cannot be listed."""

    def attributes(self, version: ImportListingEntry, *, has_object_lock: bool) -> VersionAttributes: ...

    def reader(self, version: ImportListingEntry, etag: str = "") -> VersionReader:
        """Return a reader. If `etag` is set, it fails once the version's content changes."""


class S3Store(S3Client):
    """The target of an import, or a source that is a running server."""

    def __init__(self, connection: S3Connection, identity: str = "") -> None:
        super().__init__(connection)
        self.identity = identity or connection.endpoint.url.rstrip("/")

    def bucket_names(self) -> list[str]:
        return [name for name, _ in self.buckets()]

    def creation_time(self, bucket: str) -> datetime | None:
        """Return the exact time at which the caller's tenant created a bucket, or None if it has no such bucket."""
        return dict(read_buckets(self.connection.request("GET", "/", {"prefix": bucket}).body)).get(bucket)

    def is_missing(self, bucket: str) -> bool:
        try:
            self.connection.request("HEAD", f"/{bucket}")
        except S3ResponseError as error:
            return error.http_status == 404
        return False

    def hides_versions(self, place: ObjectPath) -> bool:
        """Return whether the store lists versions in a format of its own, as Google Cloud Storage does."""
        reply = self.connection.request("GET", f"/{place.bucket}", versions_query(place.key, limit=1))
        return read_versions(reply.body).root_tag == "ListBucketResult"

    def product(self, place: ObjectPath) -> str:
        listing = {"list-type": "2", "max-keys": "1", "prefix": place.key}
        return self.connection.request("GET", f"/{place.bucket}", listing).header("server").lower()

    def document(self, path: str, name: str, query: Mapping[str, str] | None = None) -> str | None:
        return read_text(self, path, name, query)

    def quota(self, bucket: str) -> int:
        return MinioAdminClient(self).quota(bucket)

    def listing(self, place: ObjectPath, report: ImportReport) -> Iterator[ImportListingEntry]:
        return list_versions(self, place)

    def attributes(self, version: ImportListingEntry, *, has_object_lock: bool) -> VersionAttributes:
        return read_attributes(self, version, has_object_lock=has_object_lock)

    def reader(self, version: ImportListingEntry, etag: str = "") -> VersionReader:
        return S3VersionReader(self, version, etag)
