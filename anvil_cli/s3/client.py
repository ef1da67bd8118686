"""Wraps the S3 operations that the client commands use."""

from __future__ import annotations

import http.client
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from typing import Final, NamedTuple
from urllib.parse import quote

from anvil.s3 import protocol
from anvil.s3.connection import Body, Connection, Reply
from anvil.s3.endpoints import DEFAULT_REGION
from anvil.s3.errors import CommandFailed, NotThere, Refused
from anvil.s3.protocol import DeleteTarget, StoredPart
from anvil_cli.names import as_path
from anvil_cli.s3.part_plan import Span

DELETED_AT_ONCE: Final = 1000
LINK_HEADER: Final = "x-amz-meta-anvil-link"
"""The header that Anvil adds when it responds to a GET or HEAD of a link with the link's target."""
_NOT_IN_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
"""The characters that are valid in keys but cannot appear in XML, even as character references."""
_UNPRINTABLE: Final = re.compile("[\x00-\x1f\ufffe\uffff]")
_DOT_STEP: Final = re.compile(r"(?<![^/])\.\.?(?![^/])")


class Place(NamedTuple):
    """A bucket together with an object key or a key prefix."""

    bucket: str
    key: str = ""

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


@dataclass(frozen=True, slots=True)
class Upload:
    """A multipart upload in progress."""

    place: Place
    identifier: str


@dataclass(frozen=True, slots=True)
class StoredObject:
    key: str
    size: int
    modified: float
    """The modification time as a Unix timestamp."""
    etag: str


@dataclass(frozen=True, slots=True)
class Folder:
    """A common prefix in a listing, ending in `/`."""

    prefix: str


class Store:
    def __init__(self, connection: Connection) -> None:
        self._ask = connection.ask
        self.connection = connection
        self._keeps_keys: dict[tuple[str, tuple[bool, ...]], bool] = {}

    def buckets(self) -> list[tuple[str, float]]:
        """Return the name and creation time of each bucket."""
        return [(name, created.timestamp()) for name, created in protocol.read_buckets(self._ask("GET", "/").body)]

    def make_bucket(self, bucket: str, headers: Mapping[str, str] | None = None) -> None:
        region = self.connection.endpoint.region
        body = b"" if region == DEFAULT_REGION else protocol.create_bucket_body(region)
        self._ask("PUT", f"/{bucket}", headers=headers, body=body)

    def remove_bucket(self, bucket: str) -> None:
        self._ask("DELETE", f"/{bucket}")

    def entries(self, place: Place, *, delimiter: str = "", page_size: int = 0) -> Iterator[StoredObject | Folder]:
        """List page by page, in the store's order. Most stores sort by key, but SeaweedFS does not."""
        query = protocol.objects_query(place.key, delimiter=delimiter, limit=page_size)
        while True:
            page = protocol.read_objects(self._ask("GET", f"/{place.bucket}", query).body)
            if page.root_tag not in ("ListBucketResult", "ListBucketV2Result"):  # It would look like an empty bucket.
                raise CommandFailed(
                    f"the endpoint answers with {page.root_tag!r} instead of ListBucketResult: check its URL"
                )
            found: list[StoredObject | Folder] = [
                StoredObject(one.key, one.size, one.modified.timestamp(), one.etag) for one in page.objects
            ]
            found += map(Folder, page.folders)
            yield from sorted(found, key=_name) if delimiter else found
            token = page.next_token
            if not page.is_truncated:
                return
            if not token or token == query.get("continuation-token"):
                raise CommandFailed(f"the listing of {place.bucket} is incomplete: the store does not continue it")
            query["continuation-token"] = token

    def objects(self, place: Place) -> Iterator[StoredObject]:
        for entry in self.entries(place):
            if isinstance(entry, StoredObject):
                if not entry.key.startswith(place.key):
                    raise CommandFailed(
                        f"the store lists {entry.key!r} for the prefix {place.key!r}: write it that way"
                    )
                yield entry

    def keeps_key(self, place: Place) -> bool:
        """Return whether an object written to this key would have exactly this key.

        SeaweedFS treats keys as paths, and MinIO and Garage drop a leading slash. The reply to a multipart upload that
        is aborted at once shows that without writing an object.
        """
        if as_path(place.key) == place.key:
            return True
        # SeaweedFS echoes `.` and `..` although it resolves them, so a double slash is tested in their place.
        probe = _UNPRINTABLE.sub("_", _DOT_STEP.sub("/_", place.key))
        question = (place.bucket, _irregularities(probe))
        if question not in self._keeps_keys:
            target = Place(place.bucket, probe)
            started = protocol.read_write_result(self._ask("POST", f"/{target}", {"uploads": ""}).body)
            with suppress(Refused):
                self.abort_upload(Upload(target, started.upload_id))
            self._keeps_keys[question] = _irregularities(started.key or probe) == question[1]
        return self._keeps_keys[question]

    def listed(self, place: Place) -> StoredObject | None:
        """Return an object as listings show it. Unlike `find`, this needs no read permission and follows no link."""
        first = next(self.entries(place, page_size=1), None)
        return first if isinstance(first, StoredObject) and first.key == place.key else None

    def tags(self, place: Place) -> dict[str, str]:
        return protocol.read_tags(self._ask("GET", f"/{place}", {"tagging": ""}).body)

    def head(self, place: Place) -> tuple[StoredObject, Reply]:
        """Send a HEAD request and return the object's description and the response. Raises `NotThere` if missing."""
        reply = self._ask("HEAD", f"/{place}", headers={"x-amz-checksum-mode": "ENABLED"})
        return described(place.key, reply), reply

    def find(self, place: Place) -> StoredObject | None:
        try:
            return self.head(place)[0]
        except NotThere:
            return None

    def get(
        self, place: Place, receive: Callable[[http.client.HTTPResponse], None], headers: Mapping[str, str]
    ) -> Reply:
        return self._ask("GET", f"/{place}", headers=headers, receive=receive)

    def read(self, place: Place, headers: Mapping[str, str]) -> tuple[Reply, bytes]:
        """Send a GET request and return the response and its body, which must fit in memory."""
        body = b""

        def receive(reply: http.client.HTTPResponse) -> None:
            nonlocal body
            body = reply.read()

        return self.get(place, receive, headers), body

    def read_ahead(self, place: Place, headers: Mapping[str, str]) -> AbstractContextManager[None]:
        """Send a GET request in advance. A `read` inside the returned context manager receives its response."""
        return self.connection.ask_ahead(f"/{place}", headers)

    def put(self, place: Place, body: Body, size: int, headers: Mapping[str, str]) -> Reply:
        return self._ask("PUT", f"/{place}", headers=headers, body=body, size=size)

    def copy(self, source: Place, place: Place, etag: str = "", headers: Mapping[str, str] | None = None) -> str:
        """Copy an object on the server and return the copy's ETag. If `etag` is given, the source must match it."""
        reply = self._ask("PUT", f"/{place}", headers={**(headers or {}), **_copy_source(source, etag)})
        return protocol.read_write_result(reply.body).etag.strip('"')

    def delete(self, place: Place, etag: str = "") -> None:
        self._ask("DELETE", f"/{place}", headers={"if-match": f'"{etag}"'} if etag else None)

    def delete_many(
        self, bucket: str, keys: Sequence[str], etags: Mapping[str, str] | None = None
    ) -> list[tuple[str, str]]:
        """Delete at most `DELETED_AT_ONCE` keys, those in `etags` only if they have that ETag.

        Return the keys that remain, each with `CODE: MESSAGE`.
        """
        etags, errors, targets = etags or {}, [], []
        for key in keys:
            etag = etags.get(key, "")
            if not _NOT_IN_XML.search(key):
                targets.append(DeleteTarget(key, etag=etag))
                continue
            try:
                self.delete(Place(bucket, key), etag)
            except Refused as error:
                errors.append((key, str(error)))
        if not targets:
            return errors
        body = protocol.delete_body(targets)
        reply = self._ask("POST", f"/{bucket}", {"delete": ""}, headers=protocol.content_md5(body), body=body)
        for key, code, message in protocol.read_delete_failures(reply.body):
            reason = f"{code}: {message}"
            if key not in keys:
                raise CommandFailed(f"the store did not delete {key!r}, which is none of the keys sent: {reason}")
            errors.append((key, reason))
        return errors

    def start_upload(self, place: Place, headers: Mapping[str, str]) -> Upload:
        reply = self._ask("POST", f"/{place}", {"uploads": ""}, headers=headers)
        return Upload(place, protocol.read_write_result(reply.body).upload_id)

    def put_part(self, upload: Upload, number: int, body: Body, size: int, headers: Mapping[str, str]) -> str:
        """Upload one part and return its ETag."""
        query = {"partNumber": str(number), "uploadId": upload.identifier}
        return self._ask("PUT", f"/{upload.place}", query, headers=headers, body=body, size=size).header("etag")

    def copy_part(self, source: Place, upload: Upload, span: Span, etag: str = "") -> StoredPart:
        headers = {**_copy_source(source, etag), "x-amz-copy-source-range": span.range}
        query = {"partNumber": str(span.number), "uploadId": upload.identifier}
        made = protocol.read_write_result(self._ask("PUT", f"/{upload.place}", query, headers=headers).body)
        return StoredPart(span.number, span.length, made.etag, made.checksums.get("crc32", ""))

    def parts(self, upload: Upload) -> Iterator[StoredPart]:
        """Yield the uploaded parts. Raises `NotThere` if the upload was completed or aborted."""
        query = {"uploadId": upload.identifier}
        while True:
            parts, marker = protocol.read_parts(self._ask("GET", f"/{upload.place}", query).body)
            yield from parts
            if not marker:
                return
            query["part-number-marker"] = marker

    def complete_upload(
        self, upload: Upload, parts: Sequence[StoredPart], headers: Mapping[str, str] | None = None
    ) -> str:
        """Complete a multipart upload and return the object's ETag as the store sent it."""
        body = protocol.complete_upload_body((part.number, part.etag, {"crc32": part.crc32}) for part in parts)
        reply = self._ask("POST", f"/{upload.place}", {"uploadId": upload.identifier}, headers=headers, body=body)
        return protocol.read_write_result(reply.body).etag

    def abort_upload(self, upload: Upload) -> None:
        self._ask("DELETE", f"/{upload.place}", {"uploadId": upload.identifier})


def described(key: str, reply: Reply) -> StoredObject:
    """Build a `StoredObject` from the headers of a HEAD or GET response."""
    modified = reply.header("last-modified")
    size = reply.header("content-range").rpartition("/")[2] or reply.header("content-length") or "0"
    seconds = parsedate_to_datetime(modified).timestamp() if modified else 0.0
    return StoredObject(key, int(size), seconds, reply.header("etag").strip('"'))


def _irregularities(key: str) -> tuple[bool, ...]:
    return "\\" in key, "//" in key, key.startswith("/")


def _copy_source(place: Place, etag: str) -> dict[str, str]:
    condition = {"x-amz-copy-source-if-match": f'"{etag}"'} if etag else {}
    return {"x-amz-copy-source": quote(f"/{place}", safe="/-._~"), **condition}


def _name(entry: StoredObject | Folder) -> str:
    return entry.key if isinstance(entry, StoredObject) else entry.prefix
