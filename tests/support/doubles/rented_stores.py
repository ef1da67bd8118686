"""In-memory mocks of Cloudflare R2, Backblaze B2 and Google Cloud Storage, where they differ from AWS.

Each class names the provider's pages that it follows. Where those leave the status or the error code open, the mock
follows users' reports, or else takes the reading that is hardest on a client.
"""

from __future__ import annotations

import gzip
import uuid
from collections import defaultdict
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple
from urllib.parse import quote_plus
from xml.etree import ElementTree

from tests.support.doubles.aws_s3 import AwsS3, Object, Request, Response, document, error

GZIP = {"content-encoding": "gzip"}
VERSION_ID = "x-amz-version-id"
_LISTING = {
    "list-type",
    "prefix",
    "delimiter",
    "encoding-type",
    "max-keys",
    "continuation-token",
    "start-after",
    "delete",
}
_NOT_IMPLEMENTED = error(501, "NotImplemented")
_NO_RULES = error(404, "NoSuchLifecycleConfiguration")


def accepts_gzip(request: Request) -> bool:
    return "gzip" in request.headers.get("accept-encoding", "")


def _rewritten(response: Response, body: bytes, headers: dict[str, str]) -> Response:
    kept = {name: value for name, value in response.headers.items() if name != "content-encoding"}
    return Response(200, body, kept | headers | {"etag": f"W/{kept['etag']}"}, is_chunked=True)


def google_transcoding(s3: AwsS3, request: Request) -> Response | None:
    """Unpack objects unless the request accepts gzip, and then ignore its range."""
    if "accept-encoding" in request.headers["authorization"]:
        return error(403, "SignatureDoesNotMatch")
    headers = {name: value for name, value in request.headers.items() if name != "range"}
    if request.method not in ("GET", "HEAD") or accepts_gzip(request):
        return None
    whole = AwsS3.serve(s3, replace(request, headers=headers))
    if "content-encoding" not in whole.headers:
        return None
    return _rewritten(whole, gzip.decompress(whole.body), {"x-goog-stored-content-encoding": "gzip"})


def cloudflare_transcoding(s3: AwsS3, request: Request) -> Response:
    """Unpack objects as Google does, but without saying so, and compress plain ones if the request accepts gzip."""
    if unpacked := google_transcoding(s3, request):
        return unpacked._replace(headers={n: v for n, v in unpacked.headers.items() if not n.startswith("x-goog-")})
    response = AwsS3.serve(s3, request)
    is_object = request.method in ("GET", "HEAD") and response.status == 200 and "etag" in response.headers
    is_compressed = is_object and accepts_gzip(request) and "content-encoding" not in response.headers
    return _rewritten(response, gzip.compress(response.body), GZIP) if is_compressed else response


def _is_write(request: Request) -> bool:
    return bool(request.key) and (request.method, "uploadId" in request.query) in (("PUT", False), ("POST", True))


def _asks_for_setting(request: Request) -> bool:
    return not request.key and not _LISTING.issuperset(request.query)


class R2(AwsS3):
    """Follows "S3 API compatibility" and "Multipart upload". A write names a version that no request may name."""

    _HEADERS = ("x-amz-tagging", "x-amz-website-redirect-location", "x-amz-object-lock-", "x-amz-acl")

    def serve(self, request: Request) -> Response:
        for name, value in request.headers.items():
            if name.startswith(self._HEADERS):
                return error(501, "NotImplemented", message=f"Header '{name}' with value '{value}' not implemented")
        is_whole = request.headers.get("x-amz-checksum-type") == "FULL_OBJECT"
        if is_whole and request.headers.get("x-amz-checksum-algorithm") != "CRC64NVME":
            return error(400, "InvalidRequest")
        if _asks_for_setting(request):
            if "versioning" in request.query:
                return document("VersioningConfiguration", "")
            return _NO_RULES if "lifecycle" in request.query else _NOT_IMPLEMENTED
        if request.query.keys() & {"versionId", "tagging", "acl", "retention", "legal-hold"}:
            return _NOT_IMPLEMENTED
        if request.method == "POST" and (upload := self.uploads.get(request.query.get("uploadId", ""))):
            *sizes, last = (len(part.body) for _, part in sorted(upload[1].items()))
            if len(set(sizes)) > 1 or last > max(sizes, default=last):
                return error(400, "InvalidPart", message="All non-trailing parts must have the same length.")
        response = cloudflare_transcoding(self, request)
        is_stored = _is_write(request) and response.status == 200
        return response._replace(headers={**response.headers, VERSION_ID: uuid.uuid4().hex}) if is_stored else response


class Google(AwsS3):
    """Follows the XML API's "HTTP headers and query string parameters", "List objects" and "Transcoding".

    That API has no tags and no legal holds, and the mock ignores the headers and parameters that it does not know.
    It has none of Google's own retentions and ACLs. With versioning, a deletion adds no marker, and generations are
    listed in a `ListBucketResult`.
    """

    def __init__(self) -> None:
        super().__init__()
        self.versioned: set[str] = set()

    def serve(self, request: Request) -> Response:
        if "versioning" in request.query:
            if request.method == "PUT":
                self.versioned.add(request.bucket)
            is_enabled = request.bucket in self.versioned
            return document("VersioningConfiguration", "<Status>Enabled</Status>" if is_enabled else "")
        if "lifecycle" in request.query:
            return document("LifecycleConfiguration", "")
        if request.query.keys() & {"acl", "retention", "versionId"}:
            return error(400, "InvalidArgument") if "versionId" in request.query else _NOT_IMPLEMENTED
        return google_transcoding(self, request) or super().serve(request)


class _Version(NamedTuple):
    id: str
    content: Object | None
    """None for a delete marker."""
    modified: datetime


class B2(AwsS3):
    """Follows "S3-Compatible API", "S3 Delete Object" and "S3 Copy Object": every bucket is versioned.

    Objects have no tags, and only their bucket's ACL. The mock's buckets are private and have no object lock.
    """

    _HEADERS = ("x-amz-tagging", "x-amz-website-redirect-location")

    def __init__(self) -> None:
        super().__init__()
        self.versions: dict[tuple[str, str], list[_Version]] = defaultdict(list)
        """The versions of each bucket and key, the newest first."""

    def serve(self, request: Request) -> Response:
        if name := next((name for name in self._HEADERS if name in request.headers), None):
            return error(400, "InvalidArgument", message=f"Unsupported header '{name}' received for this API call.")
        if request.bucket not in self.buckets:
            return super().serve(request)
        if _asks_for_setting(request):
            return self._setting(request)
        if "delete" in request.query:
            for key in ElementTree.fromstring(request.body).iterfind("{*}Object/{*}Key"):
                self._add(request.bucket, key.text or "", None)
            return document("DeleteResult", "")
        if (response := self._attribute(request)) is not None:
            return response
        if "versionId" in request.query:
            return self._version(request)
        if request.method == "DELETE" and not request.query:
            return Response(
                204, headers={"x-amz-delete-marker": "true", **self._add(request.bucket, request.key, None)}
            )
        response = super().serve(request)
        if _is_write(request) and response.status == 200:
            named = self._add(request.bucket, request.key, self.buckets[request.bucket][request.key])
            return response._replace(headers={**response.headers, **named})
        return response

    def _attribute(self, request: Request) -> Response | None:
        if "tagging" in request.query:
            return document("Tagging", "<TagSet/>") if request.method == "GET" else _NOT_IMPLEMENTED
        if "acl" in request.query:
            if (canned := request.headers.get("x-amz-acl", "private")) != "private":
                return error(400, "InvalidArgument", message=f"Unsupported value for canned acl '{canned}'")
            return document("AccessControlPolicy", "")
        has_lock = any(name.startswith("x-amz-object-lock-") for name in request.headers)
        return error(400, "InvalidRequest") if has_lock or request.query.keys() & {"retention", "legal-hold"} else None

    def _add(self, bucket: str, key: str, content: Object | None) -> dict[str, str]:
        self.versions[bucket, key].insert(
            0, made := _Version(f"4_z{uuid.uuid4().hex}_c004", content, datetime.now(UTC))
        )
        self._show_newest(bucket, key)
        return {VERSION_ID: made.id}

    def _show_newest(self, bucket: str, key: str) -> None:
        self.buckets[bucket].pop(key, None)
        if (versions := self.versions[bucket, key]) and versions[0].content is not None:
            self.buckets[bucket][key] = versions[0].content

    def _version(self, request: Request) -> Response:
        versions = self.versions[request.bucket, request.key]
        if (found := next((each for each in versions if each.id == request.query["versionId"]), None)) is None:
            return error(400, "InvalidArgument")
        if request.method == "DELETE":
            versions.remove(found)
            self._show_newest(request.bucket, request.key)
            return Response(204)
        if found.content is None:
            return error(405, "MethodNotAllowed")
        response = self._get(request, found.content)
        return response._replace(headers={**response.headers, VERSION_ID: found.id})

    def _setting(self, request: Request) -> Response:
        if "versioning" in request.query:
            return document("VersioningConfiguration", "<Status>Enabled</Status>")
        if "versions" not in request.query:
            return _NO_RULES if "lifecycle" in request.query else _NOT_IMPLEMENTED
        text = "<EncodingType>url</EncodingType>"
        for (bucket, key), versions in sorted(self.versions.items()):
            for each in (
                versions if bucket == request.bucket and key.startswith(request.query.get("prefix", "")) else ()
            ):
                fields = f"<Key>{quote_plus(key, safe='/')}</Key><VersionId>{each.id}</VersionId>"
                fields += f"<IsLatest>{str(each is versions[0]).lower()}</IsLatest>"
                fields += f"<LastModified>{each.modified.isoformat()}</LastModified>"
                if each.content is None:
                    text += f"<DeleteMarker>{fields}</DeleteMarker>"
                else:
                    fields += f"<Size>{len(each.content.body)}</Size><ETag>{each.content.etag}</ETag>"
                    text += f"<Version>{fields}</Version>"
        return document("ListVersionsResult", text)
