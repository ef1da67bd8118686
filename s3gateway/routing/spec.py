"""Defines the entries of the operation table and the contract for their handlers.

A handler is a coroutine function with the operation's name in snake case:

    async def put_object(call: Call) -> Response          # s3gateway/operations/object_write.py

It is located through `Operation.module`, so no registry is needed. Before it runs, the pipeline has parsed, routed and
authenticated the request, looked up the bucket (`needs_bucket`), checked the region, and authorized the action with
`dataplane.access`. The handler returns a `Response` or raises `S3Error` or any `dataplane.errors.DomainError`. Only
`s3gateway.app` sends responses. `Call` is defined in `s3gateway/operations/call.py`, and `Response` in
`s3gateway/http/response.py`.
"""

from __future__ import annotations

import enum
import re
from dataclasses import dataclass

from dataplane.contracts.buckets import DocumentKind


class ResourceScope(enum.Enum):
    """The kind of resource that a URL names: `/`, `/bucket` or `/bucket/key`."""

    SERVICE = "service"
    BUCKET = "bucket"
    OBJECT = "object"


class BodyKind(enum.Enum):
    """The kind of request body that an operation takes. With NONE, any body is drained or the connection is closed."""

    NONE = "none"
    XML = "xml"
    JSON = "json"
    STREAM = "stream"


class SupportLevel(enum.Enum):
    """The level of support for an operation.

    SERVED is implemented, STORED_ONLY stores a configuration without acting on it, and REFUSED responds with
    NotImplemented.
    """

    SERVED = "served"
    STORED_ONLY = "stored_only"
    REFUSED = "refused"


_WORD_BOUNDARY = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")


@dataclass(frozen=True, slots=True)
class Operation:
    """The routing rule, required permission and handler of an S3 operation.

    The query must contain `subresource` and all names in `required`, and must have the values in `equals`. An operation
    with `copy_source` requires the x-amz-copy-source header and takes precedence over its sibling without it. The most
    specific match wins.
    """

    name: str
    method: str
    scope: ResourceScope
    action: str
    """The grant action that `dataplane.access.decide` checks.

    Depending on `scope`, the resource is `*`, the bucket's name or `bucket/key`.
    """
    module: str = ""
    """The module in `s3gateway.operations` that holds the handler, or "" if `support` is REFUSED."""
    subresource: str = ""
    required: tuple[str, ...] = ()
    equals: tuple[tuple[str, str], ...] = ()
    copy_source: bool = False
    path: bytes = b""
    """An exact raw path instead of a bucket address (WriteGetObjectResponse has one)."""
    other_actions: tuple[str, ...] = ()
    """Alternative grant actions, any one of which is sufficient on the same resource."""
    body: BodyKind = BodyKind.NONE
    support: SupportLevel = SupportLevel.REFUSED
    needs_bucket: bool = True
    """Whether the pipeline looks up the bucket before authorization. ListBuckets and CreateBucket do not need it."""
    per_key: bool = False
    """Whether the handler authorizes each key. The pipeline then rejects only callers that may access no key at all."""
    per_bucket: bool = False
    """Whether a caller that may not list all buckets is admitted, with the handler showing those that it may use."""
    signed_in_body: bool = False
    """Whether the credentials are in the body, so that the handler authorizes the request instead of the pipeline."""
    tags_in_body: bool = False
    """Whether the body contains tags. If a policy depends on them, authorization is deferred to the handler."""
    of_control: bool = False
    """Whether this is an S3 Control operation, which names its bucket by ARN (`s3gateway/s3_control.py`)."""
    any_region: bool = False
    """Whether the operation is served locally, without a 301, even if the bucket is in another region."""
    document: DocumentKind | None = None
    """The kind of stored-only configuration. Operations that set it share the handlers in `kept_documents`."""
    superseded_by: str = ""
    """The name of the operation that replaces this deprecated one and has the same wire format."""

    @property
    def function(self) -> str:
        """The name of the handler function, which is normally the operation's name in snake case."""
        name = _WORD_BOUNDARY.sub("_", self.name).lower()
        if self.document is None:
            return name
        verb = name.partition("_")[0]
        return f"{verb}_documents" if verb == "list" else f"{verb}_document"

    @property
    def handler(self) -> str:
        """The handler's import path as `module:function`, or "" if there is no handler."""
        return f"s3gateway.operations.{self.module}:{self.function}" if self.module else ""
