"""An in-memory S3 server that behaves like AWS where AWS differs from Anvil.

It writes a space in an encoded listing as `+`, keeps whole seconds, redirects a request that is signed for another
region than the bucket's, and checks signatures with botocore. It also serves as a forward proxy for itself.
"""

from __future__ import annotations

import base64
import hashlib
import re
import ssl
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote_plus, unquote, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.programs.other_stores import REGION, OtherStore

SECRET = "secret-of-every-key"
DOMAIN = "s3.test"
"""Buckets are also reachable as BUCKET.s3.test, through the proxy."""
_AUTHORIZATION = re.compile(r"Credential=([^/]+)/\d+/([^/]+)/\w+/aws4_request, SignedHeaders=(\S+), Signature=(\w+)")
_STORAGE_HEADERS = ("x-amz-server-side-encryption", "x-amz-storage-class")
"""A copy takes these from the request, never from its source."""
_STORED_HEADERS = (
    "content-type",
    "content-encoding",
    "cache-control",
    "expires",
    "x-amz-meta-",
    "x-amz-website-",
    *_STORAGE_HEADERS,
)


class Response(NamedTuple):
    status: int = 200
    body: bytes = b""
    headers: Mapping[str, str] = {}
    is_chunked: bool = False


@dataclass(frozen=True)
class Request:
    method: str
    bucket: str
    key: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    body: bytes
    access_key: str
    region: str


@dataclass
class Object:
    body: bytes
    headers: Mapping[str, str] = field(default_factory=dict)
    etag: str = ""
    modified: int = field(default_factory=lambda: int(time.time()))

    def __post_init__(self) -> None:
        self.etag = self.etag or f'"{hashlib.md5(self.body).hexdigest()}"'


def error(status: int, code: str, headers: Mapping[str, str] | None = None, message: str = "from the mock") -> Response:
    body = f"<Error><Code>{code}</Code><Message>{escape(message)}</Message></Error>"
    return Response(status, body.encode(), headers or {})


class AwsS3:
    def __init__(self) -> None:
        self.url = ""
        self.buckets: dict[str, dict[str, Object]] = {}
        self.regions: dict[str, str] = {}
        self.uploads: dict[str, tuple[Mapping[str, str], dict[int, Object]]] = {}
        self.requests: list[Request] = []
        self.page_size = 7
        self.before: Callable[[Request], Response | None] = lambda request: None
        """Runs before each request is served, and may answer it instead."""
        self._lock = threading.RLock()

    @property
    def store(self) -> OtherStore:
        return OtherStore(self.url, "key", SECRET)

    def fill(self, bucket: str, contents: Mapping[str, str]) -> None:
        self.buckets.setdefault(bucket, {}).update({key: Object(text.encode()) for key, text in contents.items()})

    def contents(self, bucket: str) -> dict[str, str]:
        return {key: found.body.decode() for key, found in self.buckets[bucket].items()}

    def answer(self, request: Request) -> Response:
        with self._lock:
            self.requests.append(request)
            return self.before(request) or self.serve(request)

    def serve(self, request: Request) -> Response:
        if (request.method, request.key) == ("PUT", ""):
            self.buckets[request.bucket] = {}
            return Response()
        if request.bucket not in self.buckets:
            return error(404, "NoSuchBucket")
        if request.region not in ("", region := self.regions.get(request.bucket, REGION)):
            is_named = request.method != "HEAD" or not request.key
            return error(301, "PermanentRedirect", {"x-amz-bucket-region": region}) if is_named else Response(400)
        digest = base64.b64encode(hashlib.md5(request.body).digest()).decode()
        if request.headers.get("content-md5", digest) != digest:
            return error(400, "BadDigest")
        objects = self.buckets[request.bucket]
        if not request.key:
            return self._delete_many(request, objects) if request.method == "POST" else self._list(request, objects)
        if request.query.keys() & {"uploads", "uploadId"}:
            return self._multipart(request, objects)
        if request.method == "PUT":
            return self._put(request, objects)
        found = objects.get(request.key)
        if found is None:
            is_idempotent = request.method == "DELETE" and "if-match" not in request.headers
            return Response(204) if is_idempotent else error(404, "NoSuchKey")
        if request.headers.get("if-match", found.etag) != found.etag:
            return error(412, "PreconditionFailed")
        if request.method == "DELETE":
            del objects[request.key]
            return Response(204)
        return self._get(request, found)

    def _list(self, request: Request, objects: Mapping[str, Object]) -> Response:
        prefix, after = request.query.get("prefix", ""), bytes.fromhex(request.query.get("continuation-token", ""))
        keys = sorted(key for key in objects if key.startswith(prefix) and key.encode() > after)
        page = keys[: min(self.page_size, int(request.query.get("max-keys", 1000)))]
        text = "<EncodingType>url</EncodingType>"
        for key in page:
            found = objects[key]
            modified = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(found.modified))
            text += f"<Contents><Key>{quote_plus(key, safe='/')}</Key><Size>{len(found.body)}</Size>"
            text += f"<ETag>{found.etag}</ETag><LastModified>{modified}</LastModified></Contents>"
        if len(page) < len(keys):
            token = page[-1].encode().hex()
            text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>"
        return document("ListBucketResult", text)

    def _delete_many(self, request: Request, objects: dict[str, Object]) -> Response:
        text = ""
        for one in ElementTree.fromstring(request.body).iterfind("{*}Object"):
            key, etag = one.findtext("{*}Key", ""), one.findtext("{*}ETag")
            if etag and (key not in objects or objects[key].etag != etag):
                code = "PreconditionFailed" if key in objects else "NoSuchKey"
                text += f"<Error><Key>{escape(key)}</Key><Code>{code}</Code><Message>m</Message></Error>"
            else:
                objects.pop(key, None)
        return document("DeleteResult", text)

    def _put(self, request: Request, objects: dict[str, Object]) -> Response:
        if "x-amz-copy-source" not in request.headers:
            objects[request.key] = made = Object(request.body, _stored(request))
            return Response(headers={"etag": made.etag})
        bucket, _, key = unquote(request.headers["x-amz-copy-source"]).removeprefix("/").partition("/")
        if (source := self.buckets[bucket].get(key)) is None:
            return error(404, "NoSuchKey")
        if request.headers.get("x-amz-copy-source-if-match", source.etag) != source.etag:
            return error(412, "PreconditionFailed")
        headers = _stored(request)
        if request.headers.get("x-amz-metadata-directive") != "REPLACE":
            headers |= {name: value for name, value in source.headers.items() if not name.startswith(_STORAGE_HEADERS)}
        objects[request.key] = made = Object(source.body, headers)
        return document("CopyObjectResult", f"<ETag>{made.etag}</ETag>")

    def _get(self, request: Request, found: Object) -> Response:
        headers = {**found.headers, "etag": found.etag, "last-modified": formatdate(found.modified, usegmt=True)}
        if "range" not in request.headers:
            return Response(200, found.body, headers)
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        last = min(last, len(found.body) - 1)
        if first > last:
            return error(416, "InvalidRange")
        headers["content-range"] = f"bytes {first}-{last}/{len(found.body)}"
        return Response(206, found.body[first : last + 1], headers)

    def _multipart(self, request: Request, objects: dict[str, Object]) -> Response:
        if "uploads" in request.query:
            self.uploads[identifier := uuid.uuid4().hex] = (_stored(request), {})
            return document("InitiateMultipartUploadResult", f"<UploadId>{identifier}</UploadId>")
        if (identifier := request.query["uploadId"]) not in self.uploads:
            return error(404, "NoSuchUpload")
        headers, parts = self.uploads[identifier]
        if request.method == "PUT":
            parts[int(request.query["partNumber"])] = part = Object(request.body)
            return Response(headers={"etag": part.etag})
        if request.method == "GET":
            row = "<Part><PartNumber>{}</PartNumber><Size>{}</Size><ETag>{}</ETag></Part>".format
            return document("ListPartsResult", "".join(row(n, len(p.body), p.etag) for n, p in parts.items()))
        del self.uploads[identifier]
        if request.method == "DELETE":
            return Response(204)
        used = [parts[int(one.text or "")] for one in ElementTree.fromstring(request.body).iterfind(".//{*}PartNumber")]
        digest = hashlib.md5(b"".join(bytes.fromhex(part.etag.strip('"')) for part in used)).hexdigest()
        objects[request.key] = made = Object(b"".join(part.body for part in used), headers, f'"{digest}-{len(used)}"')
        return document("CompleteMultipartUploadResult", f"<ETag>{made.etag}</ETag>")


def _stored(request: Request) -> dict[str, str]:
    return {name: value for name, value in request.headers.items() if name.startswith(_STORED_HEADERS)}


def document(tag: str, text: str) -> Response:
    return Response(body=f'<{tag} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{text}</{tag}>'.encode())


def _is_signed(method: str, target: str, headers: Mapping[str, str], claim: re.Match[str]) -> bool:
    signed = {name: headers[name].encode("latin-1").decode() for name in claim[3].split(";")}
    request = AWSRequest(method, f"http://{headers['host']}{target}", signed)
    request.context["timestamp"] = headers["x-amz-date"]
    signer = S3SigV4Auth(Credentials(claim[1], SECRET), "s3", claim[2])
    return bool(
        signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request) == claim[4]
    )


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Any

    def handle(self) -> None:
        with suppress(ConnectionError, ssl.SSLError):
            super().handle()

    def do_GET(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = self.rfile.read(int(headers.get("content-length", 0)))
        target = re.sub(r"^http://[^/]+", "", self.path)
        address, host = urlsplit(target), headers["host"]
        virtual = f"/{host.removesuffix(f'.{DOMAIN}')}" if host.endswith(f".{DOMAIN}") else ""
        bucket, _, key = unquote(virtual + address.path)[1:].partition("/")
        claim = _AUTHORIZATION.search(headers.get("authorization", ""))
        query = dict(parse_qsl(address.query, keep_blank_values=True))
        request = Request(self.command, bucket, key, query, headers, body, *(claim.group(1, 2) if claim else ("", "")))
        if claim and bucket and not _is_signed(self.command, target, headers, claim):
            response = error(403, "SignatureDoesNotMatch")
        else:
            response = self.server.s3.answer(request)
        self.send_response_only(response.status)
        content, framing = response.body, {"content-length": str(len(response.body))}
        if response.is_chunked:
            content, framing = b"%x\r\n%b\r\n0\r\n\r\n" % (len(content), content), {"transfer-encoding": "chunked"}
        for name, value in {**response.headers, **framing}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing."""


@contextmanager
def listening(
    handler: type[BaseHTTPRequestHandler], tls: ssl.SSLContext | None = None, s3: AwsS3 | None = None
) -> Iterator[str]:
    """Serve on a free loopback port, and yield the URL."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler, bind_and_activate=False) as server:
        server.request_queue_size = 64
        server.server_bind()
        server.server_activate()
        vars(server)["s3"] = s3
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


@contextmanager
def aws_s3(s3: AwsS3 | None = None, tls: ssl.SSLContext | None = None) -> Iterator[AwsS3]:
    """Serve a new store, or an existing one under another URL."""
    s3 = s3 or AwsS3()
    with listening(_Handler, tls, s3) as s3.url:
        yield s3
