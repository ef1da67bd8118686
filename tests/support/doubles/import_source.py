"""A read-only S3 endpoint on loopback with what only AWS has: regions, opaque version ids, ACLs and object owners.

Like an account with Block Public Access, it refuses every anonymous request.
"""

from __future__ import annotations

import hashlib
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

Answer = tuple[int, dict[str, str], bytes]
OWNER = "bucket-owner"


@dataclass
class SourceObject:
    key: str
    parts: list[bytes]
    modified: str = "2020-01-01T00:00:00Z"
    version_id: str = "null"
    headers: dict[str, str] = field(default_factory=dict)
    owner: str = OWNER
    grants: str = ""
    on_read: Callable[[], object] = lambda: None
    stated_etag: str = ""

    @property
    def etag(self) -> str:
        digests = [hashlib.md5(part).digest() for part in self.parts]
        joined = f"{hashlib.md5(b''.join(digests)).hexdigest()}-{len(digests)}"
        return self.stated_etag or (digests[0].hex() if len(digests) == 1 else joined)


@dataclass
class SourceBucket:
    objects: list[SourceObject]
    """In the order of a listing."""
    region: str = "us-east-1"
    documents: dict[str, str] = field(default_factory=dict)


@dataclass
class ImportSource:
    url: str = ""
    region: str = "us-east-1"
    access_key: str = "source-key"
    secret_key: str = "source-secret"
    buckets: dict[str, SourceBucket] = field(default_factory=dict)

    def answer(self, target: str, authorization: str, byte_range: str) -> Answer:
        address = urlsplit(target)
        name, _, key = unquote(address.path[1:]).partition("/")
        query = dict(parse_qsl(address.query, keep_blank_values=True))
        if not authorization:
            return _error(403, "AccessDenied")
        if not name:
            names = "".join(f"<Bucket><Name>{each}</Name></Bucket>" for each in self.buckets)
            return 200, {}, f"<ListAllMyBucketsResult><Buckets>{names}</Buckets></ListAllMyBucketsResult>".encode()
        if (bucket := self.buckets.get(name)) is None:
            return _error(404, "NoSuchBucket")
        if f"/{bucket.region}/s3/" not in authorization:
            return 301, {"x-amz-bucket-region": bucket.region}, _error(301, "PermanentRedirect")[2]
        if not key:
            return _bucket_answer(bucket, query)
        for each in bucket.objects:
            if each.key == key and query.get("versionId", each.version_id) == each.version_id:
                return _object_answer(each, query, byte_range)
        return _error(404, "NoSuchKey")


def _bucket_answer(bucket: SourceBucket, query: dict[str, str]) -> Answer:
    if "versions" in query or "list-type" in query:
        root, tag = ("ListVersionsResult", "Version") if "versions" in query else ("ListBucketResult", "Contents")
        keys = [each.key for each in bucket.objects]
        entries = "".join(
            f"<{tag}><Key>{each.key}</Key><VersionId>{each.version_id}</VersionId><ETag>{each.etag}</ETag>"
            f"<IsLatest>{str(keys.index(each.key) == position).lower()}</IsLatest><Owner><ID>{each.owner}</ID></Owner>"
            f"<LastModified>{each.modified}</LastModified><Size>{sum(map(len, each.parts))}</Size></{tag}>"
            for position, each in enumerate(bucket.objects)
        )
        return 200, {}, f"<{root}><IsTruncated>false</IsTruncated>{entries}</{root}>".encode()
    [name] = query
    if name == "acl":
        return _acl(OWNER, "")
    return (200, {}, bucket.documents[name].encode()) if name in bucket.documents else _error(404, "NoSuchDocument")


def _object_answer(found: SourceObject, query: dict[str, str], byte_range: str) -> Answer:
    if "acl" in query:
        return _acl(found.owner, found.grants)
    if "tagging" in query:
        return 200, {}, b"<Tagging><TagSet/></Tagging>"
    found.on_read()
    modified = format_datetime(datetime.fromisoformat(found.modified), usegmt=True)
    headers = {"etag": f'"{found.etag}"', "last-modified": modified, **found.headers}
    if "partNumber" in query:
        return 206, headers, found.parts[int(query["partNumber"]) - 1]
    if byte_range:
        first, last = map(int, byte_range.removeprefix("bytes=").split("-"))
        return 206, headers, b"".join(found.parts)[first : last + 1]
    return 200, headers, b"".join(found.parts)


def _acl(owner: str, grants: str) -> Answer:
    text = f"<Owner><ID>{owner}</ID></Owner><AccessControlList>{grants}</AccessControlList>"
    return 200, {}, f"<AccessControlPolicy>{text}</AccessControlPolicy>".encode()


def _error(status: int, code: str) -> Answer:
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


@contextmanager
def import_source() -> Iterator[ImportSource]:
    source = ImportSource()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            given = self.headers
            status, headers, body = source.answer(self.path, given.get("authorization", ""), given.get("range", ""))
            self.send_response(status)
            for name, value in (headers | {"content-length": str(len(body))}).items():
                self.send_header(name, value)
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)

        do_HEAD = do_GET

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        source.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield source
        finally:
            server.shutdown()
