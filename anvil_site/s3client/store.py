"""Wraps the S3 operations that the client commands use."""

from __future__ import annotations

import http.client
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any, Final, NamedTuple
from urllib.parse import quote, unquote_plus
from xml.etree.ElementTree import fromstring

from defusedxml import ElementTree

from anvil.s3.connection import Body, Connection, Reply
from anvil.s3.endpoints import DEFAULT_REGION
from anvil.s3.failures import CommandFailed, NotThere, Refused
from anvil_site.s3client.checksums import content_md5
from anvil_site.s3client.names import as_path
from anvil_site.s3client.part_plan import Span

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


@dataclass(frozen=True, slots=True)
class StoredPart:
    number: int
    size: int
    etag: str
    crc32: str


class Store:
    def __init__(self, connection: Connection) -> None:
        self._ask = connection.ask
        self.connection = connection
        self._keeps_keys: dict[tuple[str, tuple[bool, ...]], bool] = {}

    def buckets(self) -> list[tuple[str, float]]:
        """Return the name and creation time of each bucket."""
        found = document_of(self._ask("GET", "/")).iter("Bucket")
        return [(one.findtext("Name") or "", _moment(one.findtext("CreationDate"))) for one in found]

    def make_bucket(self, bucket: str, headers: Mapping[str, str] | None = None) -> None:
        region = self.connection.endpoint.region
        place = f"<LocationConstraint>{_xml_text(region)}</LocationConstraint>"
        body = "" if region == DEFAULT_REGION else f"<CreateBucketConfiguration>{place}</CreateBucketConfiguration>"
        self._ask("PUT", f"/{bucket}", headers=headers, body=body.encode())

    def remove_bucket(self, bucket: str) -> None:
        self._ask("DELETE", f"/{bucket}")

    def entries(self, place: Place, *, delimiter: str = "", page_size: int = 0) -> Iterator[StoredObject | Folder]:
        """List page by page, in the store's order. Most stores sort by key, but SeaweedFS does not."""
        query = {"list-type": "2", "prefix": place.key, "encoding-type": "url"}
        if delimiter:
            query["delimiter"] = delimiter
        if page_size:
            query["max-keys"] = str(page_size)
        while True:
            page = _expected(self._ask("GET", f"/{place.bucket}", query), "ListBucketResult")
            decoded = unquote_plus if page.findtext("EncodingType") == "url" else str
            found: list[StoredObject | Folder] = [
                StoredObject(
                    decoded(one.findtext("Key") or ""),
                    int(one.findtext("Size") or 0),
                    _moment(one.findtext("LastModified")),
                    (one.findtext("ETag") or "").strip('"'),
                )
                for one in page.iter("Contents")
            ]
            found += [Folder(decoded(one.findtext("Prefix") or "")) for one in page.iter("CommonPrefixes")]
            yield from sorted(found, key=_name) if delimiter else found
            token = page.findtext("NextContinuationToken")
            if page.findtext("IsTruncated") != "true":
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
            started = document_of(self._ask("POST", f"/{target}", {"uploads": ""}))
            with suppress(Refused):
                self.abort_upload(Upload(target, started.findtext("UploadId") or ""))
            self._keeps_keys[question] = _irregularities(started.findtext("Key") or probe) == question[1]
        return self._keeps_keys[question]

    def listed(self, place: Place) -> StoredObject | None:
        """Return an object as listings show it. Unlike `find`, this needs no read permission and follows no link."""
        first = next(self.entries(place, page_size=1), None)
        return first if isinstance(first, StoredObject) and first.key == place.key else None

    def tags(self, place: Place) -> dict[str, str]:
        found = document_of(self._ask("GET", f"/{place}", {"tagging": ""})).iter("Tag")
        return {one.findtext("Key") or "": one.findtext("Value") or "" for one in found}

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
        return (document_of(reply).findtext("ETag") or "").strip('"')

    def delete(self, place: Place, etag: str = "") -> None:
        self._ask("DELETE", f"/{place}", headers={"if-match": f'"{etag}"'} if etag else None)

    def delete_many(
        self, bucket: str, keys: Sequence[str], etags: Mapping[str, str] | None = None
    ) -> list[tuple[str, str]]:
        """Delete at most `DELETED_AT_ONCE` keys, those in `etags` only if they have that ETag.

        Return the keys that remain, each with `CODE: MESSAGE`.
        """
        etags, errors, elements = etags or {}, [], []
        for key in keys:
            etag = etags.get(key, "")
            if not _NOT_IN_XML.search(key):
                condition = f'<ETag>"{_xml_text(etag)}"</ETag>' if etag else ""
                elements.append(f"<Object><Key>{_escaped(key)}</Key>{condition}</Object>")
                continue
            try:
                self.delete(Place(bucket, key), etag)
            except Refused as error:
                errors.append((key, str(error)))
        if not elements:
            return errors
        body = f"<Delete><Quiet>true</Quiet>{''.join(elements)}</Delete>".encode()
        headers = {"content-md5": content_md5((body,))}
        reply = self._ask("POST", f"/{bucket}", {"delete": ""}, headers=headers, body=body)
        for one in document_of(reply).iter("Error"):
            key, reason = one.findtext("Key") or "", f"{one.findtext('Code')}: {one.findtext('Message')}"
            if key not in keys:
                raise CommandFailed(f"the store did not delete {key!r}, which is none of the keys sent: {reason}")
            errors.append((key, reason))
        return errors

    def start_upload(self, place: Place, headers: Mapping[str, str]) -> Upload:
        reply = self._ask("POST", f"/{place}", {"uploads": ""}, headers=headers)
        return Upload(place, document_of(reply).findtext("UploadId") or "")

    def put_part(self, upload: Upload, number: int, body: Body, size: int, headers: Mapping[str, str]) -> str:
        """Upload one part and return its ETag."""
        query = {"partNumber": str(number), "uploadId": upload.identifier}
        return self._ask("PUT", f"/{upload.place}", query, headers=headers, body=body, size=size).header("etag")

    def copy_part(self, source: Place, upload: Upload, span: Span, etag: str = "") -> StoredPart:
        headers = {**_copy_source(source, etag), "x-amz-copy-source-range": span.range}
        query = {"partNumber": str(span.number), "uploadId": upload.identifier}
        made = document_of(self._ask("PUT", f"/{upload.place}", query, headers=headers))
        return StoredPart(span.number, span.length, made.findtext("ETag") or "", made.findtext("ChecksumCRC32") or "")

    def parts(self, upload: Upload) -> Iterator[StoredPart]:
        """Yield the uploaded parts. Raises `NotThere` if the upload was completed or aborted."""
        query = {"uploadId": upload.identifier}
        while True:
            page = document_of(self._ask("GET", f"/{upload.place}", query))
            for one in page.iter("Part"):
                yield StoredPart(
                    int(one.findtext("PartNumber") or 0),
                    int(one.findtext("Size") or 0),
                    one.findtext("ETag") or "",
                    one.findtext("ChecksumCRC32") or "",
                )
            marker = page.findtext("NextPartNumberMarker")
            if page.findtext("IsTruncated") != "true" or not marker:
                return
            query["part-number-marker"] = marker

    def complete_upload(
        self, upload: Upload, parts: Sequence[StoredPart], headers: Mapping[str, str] | None = None
    ) -> Any:
        """Complete a multipart upload and return the parsed XML response."""
        lines = "".join(
            f"<Part><PartNumber>{part.number}</PartNumber><ETag>{_xml_text(part.etag)}</ETag>"
            + (f"<ChecksumCRC32>{part.crc32}</ChecksumCRC32></Part>" if part.crc32 else "</Part>")
            for part in parts
        )
        body = f"<CompleteMultipartUpload>{lines}</CompleteMultipartUpload>".encode()
        return document_of(
            self._ask("POST", f"/{upload.place}", {"uploadId": upload.identifier}, headers=headers, body=body)
        )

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


def document_of(reply: Reply) -> Any:
    """Parse an XML response, removing the S3 namespace because some stores omit it."""
    text = reply.body.replace(b' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"', b"", 1)
    declares_nothing = b"<!" not in text and b"\0" not in text  # UTF-16 would hide a declaration between zeros
    try:
        # Without entities there is nothing to defuse, and the parser in C is five times as fast.
        return fromstring(text) if declares_nothing else ElementTree.fromstring(text)  # noqa: S314
    except ElementTree.ParseError as error:
        raise CommandFailed(f"the endpoint does not answer as S3 does ({error}): check its URL") from error


def _expected(reply: Reply, tag: str) -> Any:
    """Parse a response and require the root element `tag`. Any other document would look like an empty result."""
    document = document_of(reply)
    if document.tag not in (tag, f"{tag.removesuffix('Result')}V2Result"):
        raise CommandFailed(f"the endpoint answers with {document.tag!r} instead of {tag}: check its URL")
    return document


def _moment(text: str | None) -> float:
    return datetime.fromisoformat(text).timestamp() if text else 0.0


def _name(entry: StoredObject | Folder) -> str:
    return entry.key if isinstance(entry, StoredObject) else entry.prefix


def _escaped(key: str) -> str:
    """Escape a key for XML. Control characters become references, because parsers normalize literal line breaks."""
    return "".join(f"&#{ord(one)};" if one < " " else one for one in _xml_text(key))


def _xml_text(text: str) -> str:
    """Escape text for XML. This avoids `xml.sax.saxutils`, which imports all of urllib."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
