"""`RequestContext`: what is known of one request, filled step by step by `pipeline.py` and read by everyone below.

A mutable slotted object on purpose: six frozen copies a request cost more than the signature check. Only the
pipeline writes it, and operations whose caller or keys are in the body. Must not know: ASGI, the engine.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from dataplane.contracts import BucketRecord, Principal
from s3gateway.auth.payload import UNSIGNED, PayloadAuthentication
from s3gateway.http.request import S3Request
from s3gateway.routing.spec import Operation


class CopiedObject(NamedTuple):
    """What a copy read, for the log of its bucket."""

    bucket: BucketRecord
    key: str
    version_id: str
    size: int


@dataclass(slots=True)
class RequestContext:
    request_id: str
    """16 upper-case hex digits, as x-amz-request-id."""
    request: S3Request
    operation: Operation | None = None
    bucket_name: str = ""
    key: str = ""
    """Decoded; "" where the address names no object."""
    virtual_host: bool = False
    """Whether the bucket was named by the Host header."""
    for_browser: bool = False
    """Whether the bucket is asked for as a website: errors are pages then."""
    principal: Principal | None = None
    """None: anonymous."""
    bucket: BucketRecord | None = None
    payload: PayloadAuthentication = UNSIGNED
    deleted: Sequence[tuple[str, str | None]] = ()
    """Keys and versions that are gone, besides the one of the address; kept for the logs of the bucket."""
    copied: CopiedObject | None = None
    """The source of a copy, where its bucket is logged."""
    by_acl: bool = False
    """Whether it was an ACL that let the caller in, and nothing else."""
    logged_entries: bool = False
    """Whether entries of an archive were logged. The key of the address was not written in that case."""
    logged_as: str = ""
    """The operation in the bucket's access log, if it is not the one whose permission was asked for."""
