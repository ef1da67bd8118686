"""Holds the state of one request, which `pipeline.py` fills in step by step.

The context is deliberately mutable, because six frozen copies per request cost more than the signature check. It is
modified only by the pipeline and by operations that take their caller or keys from the body.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.telemetry.failed_requests import Failure
from s3gateway.auth.payload import UNSIGNED, PayloadAuthentication
from s3gateway.http.request import S3Request
from s3gateway.routing.spec import Operation


class CopiedObject(NamedTuple):
    """The source object of a copy, recorded for the source bucket's access log."""

    bucket: BucketRecord
    key: str
    version_id: str
    size: int


class DeniedAccess(NamedTuple):
    """An access that authorization refused, recorded for `anvil policy explain`."""

    actions: tuple[str, ...]
    resource: str
    reason: str


@dataclass(slots=True)
class RequestContext:
    request_id: str
    """The value of x-amz-request-id, as 16 uppercase hexadecimal digits."""
    request: S3Request
    operation: Operation | None = None
    bucket_name: str = ""
    key: str = ""
    """The decoded object key, or "" if the URL does not name an object."""
    virtual_host: bool = False
    """Whether the bucket was named by the Host header."""
    for_browser: bool = False
    """Whether this is a website request, for which errors are returned as HTML pages."""
    principal: Principal | None = None
    """The authenticated caller, or None for an anonymous request."""
    native_credentials: tuple[str, ...] = field(default=(), repr=False)
    """The credentials of a native call, which has no S3 signature."""
    needs_tls: bool = False
    """Whether requests to other regions need TLS, even if `request` shows no sign of it."""
    bucket: BucketRecord | None = None
    payload: PayloadAuthentication = UNSIGNED
    document: bytes | None = None
    """The body of CreateBucket, if it has been read to find the bucket's region."""
    deleted: Sequence[tuple[str, str | None]] = ()
    """The keys and versions that the request removed, other than the one in the URL, for the access log."""
    copied: CopiedObject | None = None
    """The source of a copy, if its bucket has access logging enabled."""
    denied: DeniedAccess | None = None
    """The most recently checked access, if it was refused. It can be other than the URL's, such as a copy's source."""
    failure: Failure | None = None
    """The error that the request ended with, even if its status of 200 had already been sent."""
    by_acl: bool = False
    """Whether the request was allowed only by an ACL."""
    logged_entries: bool = False
    """Whether entries of an archive were logged. In that case, the key in the URL was not written."""
    is_counted_elsewhere: bool = False
    """Whether the request belongs in another region's traffic statistics."""
    logged_as: str = ""
    """The operation name for the bucket's access log, if it differs from the operation that was authorized."""
