"""Wraps the S3 operations that the commands and backups use."""

from __future__ import annotations

import http.client
import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from itertools import takewhile
from typing import Final, NamedTuple

from anvil.s3 import protocol
from anvil.s3.bucket_requests import BucketResponse
from anvil.s3.connection import Body, BufferedResponse, S3Connection
from anvil.s3.endpoints import DEFAULT_REGION
from anvil.s3.errors import CommandFailed, MalformedResponse, NotFoundError, S3ResponseError
from anvil.s3.part_plan import PartRange
from anvil.s3.protocol import DeleteTarget, StoredPart, Version

DELETE_BATCH_SIZE: Final = 1000
_NOT_IN_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
"""The characters that are valid in keys but cannot appear in XML, even as character references."""
_UNPRINTABLE: Final = re.compile("[\x00-\x1f\ufffe\uffff]")
_DOT_SEGMENT: Final = re.compile(r"(?<![^/])\.\.?(?![^/])")


class ObjectPath(NamedTuple):
    """A bucket together with an object key or a key prefix."""

    bucket: str
    key: str = ""
    version: str = ""
    """The version to read, or an empty string for the current one."""

    @property
    def query(self) -> dict[str, str]:
        return {"versionId": self.version} if self.version else {}

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


class UploadHandle(NamedTuple):
    """A multipart upload in progress."""

    place: ObjectPath
    identifier: str


class StoredObject(NamedTuple):
    key: str
    size: int
    modified: float
    """The modification time as a Unix timestamp."""
    etag: str
    storage_class: str = ""
    """The storage class, if the object comes from a listing."""


class ListedPrefix(NamedTuple):
    """A common prefix in a listing, ending in `/`."""

    prefix: str


class S3Client:
    def __init__(self, connection: S3Connection) -> None:
        self._request = connection.request
        self.connection = connection
        self._preserves_keys: dict[tuple[str, tuple[bool, ...]], bool] = {}

    def buckets(self) -> list[tuple[str, float]]:
        """Return the name and creation time of each bucket."""
        reply = self._request("GET", "/")
        # Anvil answers an anonymous request for its root as a health check.
        if self.connection.endpoint.credential is None and reply.headers.get_content_type() == "application/json":
            raise CommandFailed(
                "listing buckets needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an alias"
            )
        return [(name, created.timestamp()) for name, created in protocol.read_buckets(reply.body)]

    def make_bucket(self, bucket: str, headers: Mapping[str, str] | None = None) -> None:
        region = self.connection.endpoint.region
        body = b"" if region == DEFAULT_REGION else protocol.create_bucket_body(region)
        self._request("PUT", f"/{bucket}", headers=headers, body=body)

    def remove_bucket(self, bucket: str) -> None:
        self._request("DELETE", f"/{bucket}")

    def entries(
        self, place: ObjectPath, *, delimiter: str = "", page_size: int = 0
    ) -> Iterator[StoredObject | ListedPrefix]:
        """List page by page, in the store's order. Most stores sort by key, but SeaweedFS does not."""
        query = protocol.objects_query(place.key, delimiter=delimiter, limit=page_size)
        while True:
            page = protocol.read_objects(self._request("GET", f"/{place.bucket}", query, returns_document=True).body)
            if page.root_tag not in ("ListBucketResult", "ListBucketV2Result"):  # It would look like an empty bucket.
                raise CommandFailed(
                    f"the endpoint answers with {page.root_tag!r} instead of ListBucketResult: check its URL"
                )
            found: list[StoredObject | ListedPrefix] = [
                StoredObject(one.key, one.size, one.modified.timestamp(), one.etag, one.storage_class)
                for one in page.objects
            ]
            found += map(ListedPrefix, page.folders)
            yield from sorted(found, key=_name) if delimiter else found
            token = page.next_token
            if not page.is_truncated:
                return
            if not token or token == query.get("continuation-token"):
                raise CommandFailed(f"the listing of {place.bucket} is incomplete: the store does not continue it")
            query["continuation-token"] = token

    def objects(self, place: ObjectPath) -> Iterator[StoredObject]:
        for entry in self.entries(place):
            if isinstance(entry, StoredObject):
                if not entry.key.startswith(place.key):
                    raise CommandFailed(
                        f"the store lists {entry.key!r} for the prefix {place.key!r}: write it that way"
                    )
                yield entry

    def versions(
        self, place: ObjectPath, *, delimiter: str = "", page_size: int = 0
    ) -> Iterator[Version | ListedPrefix]:
        """List versions and delete markers. A store without versioning gives each object as its null version.

        Raise `CommandFailed` if the listing is incomplete.
        """
        query = protocol.versions_query(place.key, delimiter=delimiter, limit=page_size)
        while True:
            try:
                page = protocol.read_versions(self.connection.request("GET", f"/{place.bucket}", query).body)
            except S3ResponseError as error:
                if error.http_status != 501 or "key-marker" in query:
                    raise
                page = None
            if page is None or page.root_tag == "ListBucketResult":
                for each in self.entries(place, delimiter=delimiter) if delimiter else self.objects(place):
                    yield _null_version(each) if isinstance(each, StoredObject) else each
                return
            if page.root_tag != "ListVersionsResult":
                raise CommandFailed(f"the store answered a listing with <{page.root_tag}>: check its URL")
            found: list[Version | ListedPrefix] = [*page.versions, *map(ListedPrefix, page.folders)]
            yield from sorted(found, key=_name) if delimiter else found
            if not page.is_truncated:
                return
            if not page.next_key or page.markers.items() <= query.items():
                raise CommandFailed(
                    f"the listing of {place.bucket} is truncated, and the store does not say where it resumes"
                )
            query |= page.markers

    def versioning(self, bucket: str) -> str:
        """Return `Enabled` or `Suspended`, or an empty string if the bucket never had versioning."""
        return protocol.read_document(self._request("GET", f"/{bucket}", {"versioning": ""}).body).findtext(
            "Status", ""
        )

    def versions_below(self, place: ObjectPath, *, page_size: int = 0) -> Iterator[Version]:
        return (each for each in self.versions(place, page_size=page_size) if isinstance(each, Version))

    def versions_of_key(self, place: ObjectPath) -> Iterator[Version]:
        return takewhile(lambda each: each.key == place.key, self.versions_below(place, page_size=100))

    def preserves_key(self, place: ObjectPath) -> bool:
        """Return whether an object written to this key would have exactly this key.

        SeaweedFS treats keys as paths, and MinIO and Garage drop a leading slash. The reply to a multipart upload that
        is aborted at once shows that without writing an object.
        """
        if as_path(place.key) == place.key:
            return True
        # SeaweedFS echoes `.` and `..` although it resolves them, so a double slash is tested in their place.
        probe = _UNPRINTABLE.sub("_", _DOT_SEGMENT.sub("/_", place.key))
        cache_key = (place.bucket, _irregularities(probe))
        if cache_key not in self._preserves_keys:
            target = ObjectPath(place.bucket, probe)
            started = protocol.read_write_result(self._request("POST", f"/{target}", {"uploads": ""}).body)
            with suppress(S3ResponseError):
                self.abort_upload(UploadHandle(target, started.upload_id))
            self._preserves_keys[cache_key] = _irregularities(started.key or probe) == cache_key[1]
        return self._preserves_keys[cache_key]

    def listed(self, place: ObjectPath) -> StoredObject | None:
        """Return an object as listings show it. Unlike `find`, this needs no read permission and follows no link."""
        first = next(self.entries(place, page_size=1), None)
        return first if isinstance(first, StoredObject) and first.key == place.key else None

    def explain_absence(self, place: ObjectPath) -> None:
        """Raise an error if a HEAD request found nothing because the endpoint is no store. Its reply has no body."""
        try:
            self.listed(place)
        except S3ResponseError as error:  # A missing bucket, or a missing permission to list, is a store's answer.
            if isinstance(error, NotFoundError) or error.http_status < 400:
                raise

    def tags(self, place: ObjectPath) -> dict[str, str]:
        reply = self._request("GET", f"/{place}", {"tagging": "", **place.query})
        if not reply.body and reply.header("etag"):
            raise MalformedResponse("it sent an empty object instead of tags")
        return protocol.read_tags(reply.body)

    def put_tags(self, place: ObjectPath, tags: Mapping[str, str]) -> None:
        body, query = protocol.tagging_body(tags.items()), {"tagging": "", **place.query}
        self._request("PUT", f"/{place}", query, headers=protocol.content_md5(body), body=body)

    def head(self, place: ObjectPath, version_id: str = "") -> tuple[StoredObject, BufferedResponse]:
        """Send a HEAD request and return the object's description and the response.

        Raises `NotFoundError` if missing.
        """
        query = {"versionId": version_id} if version_id else place.query
        reply = self._request("HEAD", f"/{place}", query, headers={"x-amz-checksum-mode": "ENABLED"})
        found = object_from_headers(place.key, reply)
        if "content-length" not in reply.headers and not query:  # Some proxies remove it.
            listed = self.listed(place)
            found = listed if listed and listed.etag == found.etag else found
        return found, reply

    def find(self, place: ObjectPath) -> StoredObject | None:
        try:
            return self.head(place)[0]
        except NotFoundError:
            return None

    def get(
        self, place: ObjectPath, receive: Callable[[http.client.HTTPResponse], None], headers: Mapping[str, str]
    ) -> BufferedResponse:
        return self._request("GET", f"/{place}", place.query, headers=headers, receive=receive)

    def read(self, place: ObjectPath, headers: Mapping[str, str]) -> tuple[BufferedResponse, bytes]:
        """Send a GET request and return the response and its body, which must fit in memory."""
        body = b""

        def receive(reply: http.client.HTTPResponse) -> None:
            nonlocal body
            body = reply.read()

        return self.get(place, receive, headers), body

    def read_ahead(self, place: ObjectPath, headers: Mapping[str, str]) -> AbstractContextManager[None]:
        """Send a GET request in advance. A `read` inside the returned context manager receives its response."""
        return self.connection.prefetch(f"/{place}", headers)

    def put(self, place: ObjectPath, body: Body, size: int, headers: Mapping[str, str]) -> BufferedResponse:
        return self._request("PUT", f"/{place}", headers=headers, body=body, size=size)

    def copy(
        self, source: ObjectPath, place: ObjectPath, etag: str = "", headers: Mapping[str, str] | None = None
    ) -> str:
        """Copy an object on the server and return the copy's ETag. If `etag` is given, the source must match it."""
        reply = self._request("PUT", f"/{place}", headers={**(headers or {}), **_copy_source(source, etag)})
        return protocol.read_write_result(reply.body).etag.strip('"')

    def delete(self, place: ObjectPath, etag: str = "") -> BufferedResponse:
        return self._request("DELETE", f"/{place}", headers={"if-match": f'"{etag}"'} if etag else None)

    def delete_many(
        self, bucket: str, keys: Sequence[str], etags: Mapping[str, str] | None = None
    ) -> list[tuple[str, str]]:
        """Delete at most `DELETE_BATCH_SIZE` keys, those in `etags` only if they have that ETag.

        Return the keys that remain, each with `CODE: MESSAGE`.
        """
        etags, errors, targets = etags or {}, [], []
        for key in keys:
            etag = etags.get(key, "")
            if not _NOT_IN_XML.search(key):
                targets.append(DeleteTarget(key, etag=etag))
                continue
            try:
                self.delete(ObjectPath(bucket, key), etag)
            except S3ResponseError as error:
                errors.append((key, str(error)))
        if not targets:
            return errors
        body = protocol.delete_body(targets)
        reply = self._request("POST", f"/{bucket}", {"delete": ""}, headers=protocol.content_md5(body), body=body)
        for key, code, message in protocol.read_delete_failures(reply.body):
            reason = f"{code}: {message}"
            if key not in keys:
                raise CommandFailed(f"the store did not delete {key!r}, which is none of the keys sent: {reason}")
            errors.append((key, reason))
        return errors

    def start_upload(self, place: ObjectPath, headers: Mapping[str, str]) -> UploadHandle:
        reply = self._request("POST", f"/{place}", {"uploads": ""}, headers=headers, returns_document=True)
        return UploadHandle(place, protocol.read_write_result(reply.body).upload_id)

    def put_part(self, upload: UploadHandle, number: int, body: Body, size: int, headers: Mapping[str, str]) -> str:
        """Upload one part and return its ETag."""
        query = {"partNumber": str(number), "uploadId": upload.identifier}
        return self._request("PUT", f"/{upload.place}", query, headers=headers, body=body, size=size).header("etag")

    def copy_part(self, source: ObjectPath, upload: UploadHandle, span: PartRange, etag: str = "") -> StoredPart:
        headers = {**_copy_source(source, etag), "x-amz-copy-source-range": span.range}
        query = {"partNumber": str(span.number), "uploadId": upload.identifier}
        result = protocol.read_write_result(self._request("PUT", f"/{upload.place}", query, headers=headers).body)
        return StoredPart(span.number, span.length, result.etag, result.checksums.get("crc32", ""))

    def parts(self, upload: UploadHandle) -> Iterator[StoredPart]:
        """Yield the uploaded parts. Raises `NotFoundError` if the upload was completed or aborted."""
        query = {"uploadId": upload.identifier}
        while True:
            parts, marker = protocol.read_parts(self._request("GET", f"/{upload.place}", query).body)
            yield from parts
            if not marker:
                return
            query["part-number-marker"] = marker

    def complete_upload(
        self, upload: UploadHandle, parts: Sequence[StoredPart], headers: Mapping[str, str] | None = None
    ) -> str:
        """Complete a multipart upload and return the object's ETag as the store sent it."""
        body = protocol.complete_upload_body((part.number, part.etag, {"crc32": part.crc32}) for part in parts)
        query = {"uploadId": upload.identifier}
        reply = self._request("POST", f"/{upload.place}", query, headers=headers, body=body, returns_document=True)
        return protocol.read_write_result(reply.body).etag

    def abort_upload(self, upload: UploadHandle) -> None:
        self._request("DELETE", f"/{upload.place}", {"uploadId": upload.identifier})


class BucketConnection(NamedTuple):
    """The `BucketRequests` of the commands."""

    connection: S3Connection
    bucket: str

    def send(
        self,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> BucketResponse:
        path = f"/{self.bucket}/{key}" if key else f"/{self.bucket}"
        reply = self.connection.request(method, path, query, headers=headers, body=body)
        return BucketResponse({name.lower(): decode_header(value) for name, value in reply.headers.items()}, reply.body)


def decode_header(value: str) -> str:
    """Decode a UTF-8 header value for forwarding. Headers are read as Latin-1 but written as UTF-8."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


def object_from_headers(key: str, reply: BufferedResponse) -> StoredObject:
    """Build a `StoredObject` from the headers of a HEAD or GET response."""
    modified = reply.header("last-modified")
    size = reply.header("content-range").rpartition("/")[2] or reply.header("content-length") or "0"
    seconds = parsedate_to_datetime(modified).timestamp() if modified else 0.0
    return StoredObject(key, int(size), seconds, reply.header("etag").strip('"'))


def as_path(key: str) -> str:
    """Return the key under which a store that treats keys as paths would keep the object."""
    if "\\" not in key and "//" not in f"/{key}" and "/." not in f"/{key}":
        return key
    slashed = key.replace("\\", "/")
    path = posixpath.normpath(f"/{slashed}").lstrip("/")
    return f"{path}/" if path and slashed.endswith("/") else path


def _irregularities(key: str) -> tuple[bool, ...]:
    return "\\" in key, "//" in key, key.startswith("/")


def _copy_source(place: ObjectPath, etag: str) -> dict[str, str]:
    condition = {"x-amz-copy-source-if-match": f'"{etag}"'} if etag else {}
    return protocol.copy_source_headers(*place) | condition


def _null_version(entry: StoredObject) -> Version:
    modified = datetime.fromtimestamp(entry.modified, UTC)
    return Version(
        entry.key,
        "null",
        is_latest=True,
        is_marker=False,
        modified=modified,
        size=entry.size,
        etag=entry.etag,
        owner="",
    )


def _name(entry: StoredObject | Version | ListedPrefix) -> str:
    return entry.prefix if isinstance(entry, ListedPrefix) else entry.key
