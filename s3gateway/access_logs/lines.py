"""Formats requests in S3's server access log format and in Ceph's shorter journal format for changes.

Unknown fields are written as a dash, and the secrets of presigned URLs are redacted. The formats are described at
https://docs.aws.amazon.com/AmazonS3/latest/userguide/LogFormat.html and
https://docs.ceph.com/en/latest/radosgw/bucket_logging/.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple
from urllib.parse import quote

from dataplane.access.policy.principals import caller_arn
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from s3gateway.authorization.context import CopiedObject
from s3gateway.http.client_address import Network, origin_of
from s3gateway.http.request import Header, S3Request
from s3gateway.routing.spec import Operation, ResourceScope

DASH: Final = "-"

_RESOURCES: Final = {
    "CopyObject": "COPY.OBJECT",
    "UploadPart": "PUT.PART",
    "UploadPartCopy": "COPY.PART",
    "CompleteMultipartUpload": "POST.UPLOAD",
    "AbortMultipartUpload": "DELETE.UPLOAD",
    "ListParts": "GET.UPLOAD",
    "DeleteObjects": "POST.MULTI_OBJECT_DELETE",
    "ListObjectVersions": "GET.BUCKETVERSIONS",
    "GetBucketPolicy": "GET.BUCKETPOLICY",
    "PutBucketPolicy": "PUT.BUCKETPOLICY",
    "DeleteBucketPolicy": "DELETE.BUCKETPOLICY",
    "GetBucketLogging": "GET.LOGGING_STATUS",
    "PutBucketLogging": "PUT.LOGGING_STATUS",
    "GetObjectTagging": "GET.OBJECT_TAGGING",
    "PutObjectTagging": "PUT.OBJECT_TAGGING",
    "DeleteObjectTagging": "DELETE.OBJECT_TAGGING",
}
_JOURNAL_OPERATIONS: Final = {
    "PutObject": "PUT.OBJECT",
    "PostObject": "POST.OBJECT",
    "CopyObject": "PUT.OBJECT",
    "RenameObject": "PUT.OBJECT",
    "CompleteMultipartUpload": "POST.UPLOAD",
    "DeleteObject": "DELETE.OBJECT",
    "DeleteObjects": "POST.DELETE_MULTI_OBJECT",
    "PutObjectAcl": "PUT.ACL",
    "PutObjectTagging": "PUT.OBJECT_TAGGING",
    "DeleteObjectTagging": "DELETE.OBJECT_TAGGING",
    "PutObjectLegalHold": "PUT.LEGAL_HOLD",
    "PutObjectRetention": "PUT.RETENTION",
}
"""The operations that the journal format records, mapped to Ceph's names for them."""

_SECRETS: Final = re.compile(
    r"(?i)(?<=[?&])(x-amz-signature|x-amz-security-token|signature|ldappassword|webidentitytoken"
    r"|x-amz-[a-z-]*customer-key(?:-md5)?)=[^&]*"
)
"""Matches the query parameters to redact. They include SSE-C keys, which some clients put in presigned URLs."""
_MAX_QUERY_BYTES: Final = 4096
"""The maximum length of the logged query string."""
_WORD_BORDER: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
_UNSAFE: Final = re.compile(r'[\x00-\x1f\x7f"\\]')


class SubrequestKind(enum.StrEnum):
    """The operation field of a subrequest's line."""

    BATCH_GET = "BATCH.GET.OBJECT"
    """One of the objects that a gRPC call reads."""
    ARCHIVE_ENTRY = "BATCH.PUT.OBJECT"
    LINK_TARGET = "LINK.GET.OBJECT"


class Subrequest(NamedTuple):
    """A read or write of an object that the request's URL does not name."""

    kind: SubrequestKind
    key: str
    version_id: str | None = None
    size: int = 0
    etag: str = ""
    status: int = 200
    error_code: str = ""


@dataclass(frozen=True, slots=True)
class LoggedRequest:
    """The logged details of a request and its response. Sizes are in bytes and durations in milliseconds."""

    bucket: BucketRecord
    moment: datetime
    request: S3Request
    request_id: str
    host_id: str
    operation: Operation | None
    key: str
    principal: Principal | None
    received: int
    status: str = DASH
    error_code: str = ""
    reply_headers: Sequence[Header] = ()
    sent: int = 0
    total_milliseconds: int = 0
    first_byte_milliseconds: int | None = None
    is_website: bool = False
    """Whether the request was for the bucket's website."""
    by_acl: bool = False
    """Whether the request was allowed only by an ACL."""
    deleted: Sequence[tuple[str, str | None]] = ()
    """The keys and versions that DeleteObjects or RenameObject removed."""
    copied: CopiedObject | None = None
    """The object that was read, if the bucket is the source of a copy."""
    name: str = ""
    """The name to log instead of the name of `operation`."""
    subrequests: Sequence[Subrequest] = ()
    """The subrequests to log instead of the request, which gets its own line when it ends."""

    @property
    def line_count(self) -> int:
        return len(self.subrequests) or 1 + len(self.deleted)


def is_change(operation: Operation | None) -> bool:
    return operation is not None and operation.name in _JOURNAL_OPERATIONS


def request_lines(logged: LoggedRequest, proxies: Sequence[Network]) -> str:
    """Format a request in S3's log format, which has 26 space-separated fields.

    The request has one line, followed by one for each key that it removed. The source of a copy and each subrequest
    have a line of their own.
    """
    leading, trailing = _leading_fields(logged, proxies), _trailing_fields(logged, proxies)
    if logged.subrequests:
        return "".join(
            _line(
                (
                    leading,
                    each.kind,
                    _object_fields(str(each.status), each.key, each.version_id, each.size, each.error_code),
                    trailing,
                )
            )
            for each in logged.subrequests
        )
    if logged.copied is not None:
        _, key, version_id, size = logged.copied
        return _line((leading, f"{_operation(logged)}_GET", _object_fields("200", key, version_id, size), trailing))
    request, headers = logged.request, dict(logged.reply_headers)
    line = _line(
        (
            leading,
            logged.name or _operation(logged),
            _key(logged.key),
            _quoted(_uri(request)),
            logged.status,
            logged.error_code or DASH,
            _number(logged.sent),
            _number(_object_size(logged, headers)),
            str(logged.total_milliseconds),
            DASH if logged.first_byte_milliseconds is None else str(logged.first_byte_milliseconds),
            _quoted(request.header(b"referer")),
            _quoted(request.header(b"user-agent")),
            _version(headers) or request.query.get("versionId") or DASH,
            trailing,
        )
    )
    return line + "".join(
        _line((leading, "BATCH.DELETE.OBJECT", _object_fields("204", key, version_id), trailing))
        for key, version_id in logged.deleted
    )


def _leading_fields(logged: LoggedRequest, proxies: Sequence[Network]) -> str:
    """Return fields 1 to 6, from the bucket owner to the request ID."""
    return " ".join(
        (
            logged.bucket.tenant_name,
            logged.bucket.name,
            _time(logged.moment),
            origin_of(logged.request, proxies).address or DASH,
            DASH if logged.principal is None else caller_arn(logged.principal),
            logged.request_id,
        )
    )


def _trailing_fields(logged: LoggedRequest, proxies: Sequence[Network]) -> str:
    """Return fields 19 to 26, from the host ID to the ACL flag."""
    signature_version, authentication = _signature(logged.request)
    tls_version = logged.request.tls_version and origin_of(logged.request, proxies).tls_version
    return " ".join(
        (
            logged.host_id,
            signature_version,
            (tls_version and logged.request.tls_cipher) or DASH,
            authentication,
            _word(logged.request.header(b"host")),
            f"TLSv{tls_version}" if tls_version else DASH,
            DASH,  # access point
            "Yes" if logged.by_acl else DASH,
        )
    )


def _object_fields(status: str, key: str, version_id: str | None, size: int = 0, error_code: str = "") -> str:
    """Return fields 8 to 18 for an object that the URL does not name. As on AWS, request details are not repeated."""
    return f"{_key(key)} - {status} {error_code or DASH} - {_number(size)} - - - - {version_id or DASH}"


def change_lines(logged: LoggedRequest, changed: Iterable[tuple[str, str | None]]) -> str:
    """Format a change in Ceph's journal format, which has 8 fields.

    `changed` holds the request's key and, for a rename, the old key. For DeleteObjects it holds all deleted keys and
    versions.
    """
    assert logged.operation is not None
    name = f"REST.{_JOURNAL_OPERATIONS[logged.operation.name]}"
    headers = dict(logged.reply_headers)
    owner, bucket, moment = logged.bucket.tenant_name, logged.bucket.name, _time(logged.moment)
    if logged.operation.name == "DeleteObjects":
        return "".join(
            _line((owner, bucket, moment, name, _key(key), DASH, version or DASH, DASH)) for key, version in changed
        )
    size = _number(_object_size(logged, headers))
    etag = headers.get(b"etag", b"").decode("latin-1").strip('"') or DASH
    version = _version(headers) or logged.request.query.get("versionId") or DASH
    delete_name = f"REST.{_JOURNAL_OPERATIONS['DeleteObject']}"
    return "".join(
        _line((owner, bucket, moment, name, _key(key), size, version, etag))
        if key == logged.key
        else _line((owner, bucket, moment, delete_name, _key(key), DASH, DASH, DASH))
        for key, _ in changed
    )


def entry_change_lines(logged: LoggedRequest, entries: Iterable[Subrequest]) -> str:
    """Return the journal lines, in Ceph's format, of archive entries that were stored."""
    start = (
        logged.bucket.tenant_name,
        logged.bucket.name,
        _time(logged.moment),
        f"REST.{_JOURNAL_OPERATIONS['PutObject']}",
    )
    return "".join(
        _line((*start, _key(each.key), _number(each.size), each.version_id or DASH, each.etag or DASH))
        for each in entries
    )


def _line(fields: Sequence[str]) -> str:
    return " ".join(fields) + "\n"


def _operation(logged: LoggedRequest) -> str:
    operation, method = logged.operation, logged.request.method
    resource = DASH if operation is None else _RESOURCES.get(operation.name, "")
    if operation is not None and not resource:
        kind = operation.subresource or ("OBJECT" if operation.scope is ResourceScope.OBJECT else "BUCKET")
        resource = f"{method}.{_WORD_BORDER.sub('_', kind).replace('-', '_').upper()}"
    return f"{'WEBSITE' if logged.is_website else 'REST'}.{resource}"


def _object_size(logged: LoggedRequest, headers: dict[bytes, bytes]) -> int:
    """Return the size of the whole object, even if only a range was sent."""
    name = "" if logged.operation is None else logged.operation.name
    if name in ("GetObject", "HeadObject") and not logged.error_code:
        _, slash, whole = headers.get(b"content-range", b"").partition(b"/")
        text = whole if slash else headers.get(b"content-length", b"")
        return int(text) if text.isdigit() else logged.sent
    if name in ("PutObject", "UploadPart", "PostObject"):
        announced = logged.request.headers.get(b"x-amz-decoded-content-length", b"")
        return int(announced) if announced.isdigit() else logged.received
    return 0


def _signature(request: S3Request) -> tuple[str, str]:
    """Return the signature version and the authentication type (header or query string)."""
    given = request.headers.get(b"authorization")
    if given is not None:
        return ("SigV4" if given.startswith(b"AWS4") else "SigV2"), "AuthHeader"
    if b"X-Amz-Signature=" in request.raw_query:
        return "SigV4", "QueryString"
    return ("SigV2", "QueryString") if b"Signature=" in request.raw_query else (DASH, DASH)


def _uri(request: S3Request) -> str:
    uri = request.raw_path.decode("latin-1")
    if request.raw_query:
        uri += "?" + request.raw_query[:_MAX_QUERY_BYTES].decode("latin-1")
    uri = _SECRETS.sub(r"\1=***", uri)
    return f"{request.method} {uri} HTTP/{request.http_version}"


def _version(headers: dict[bytes, bytes]) -> str:
    return headers.get(b"x-amz-version-id", b"").decode("latin-1")


def _time(moment: datetime) -> str:
    return f"[{moment:%d/%b/%Y:%H:%M:%S} +0000]"


def _key(key: str) -> str:
    return quote(key, safe="/-_.~!*'()", errors="surrogatepass") or DASH


def _number(value: int) -> str:
    return str(value) if value else DASH


def _quoted(text: str | None) -> str:
    """Quote a field, removing characters that could end the field or the line."""
    return f'"{_UNSAFE.sub("", text)}"' if text else f'"{DASH}"'


def _word(text: str | None) -> str:
    return "".join(_UNSAFE.sub("", text).split()) or DASH if text else DASH
