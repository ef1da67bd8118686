"""The page of errors: what the store refuses or fails with, and what each becomes on each wire."""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Mapping
from typing import Final

from anvil.client.errors import error_from_status
from control.api.problems import STATUS_OF
from dataplane import errors
from dataplane.contracts import standby
from dataplane.native.error_map import STATUSES as GRPC_STATUSES
from docs.generator.markdown import code, page, table
from s3gateway.http.errors import ERRORS

ADVICE: Final[Mapping[str, str]] = {
    "AccessDenied": "Run [`anvil policy explain`](../security/access.md) to find the missing "
    "permission. The message `Request has expired` means that the presigned URL is too old.",
    "AccessForbidden": "A browser reports this as a CORS error. Check the bucket's [CORS rules](../use/clients.md).",
    "AuthorizationHeaderMalformed": "Set the client's region to the one in the message.",
    "InsufficientStorage": "A [disk is full](../operate/drives.md), or deleted data has not been freed yet.",
    "InternalError": "This is a bug. The node's log has the traceback.",
    "InvalidObjectState": "[Restore the object](../use/storage-classes.md) first.",
    "PermanentRedirect": "A node does not forward to [the bucket's region](../deploy/regions.md).",
    "QuotaExceeded": "Check the [quota](../operate/monitor.md) of the bucket and of its tenant.",
    "RequestTimeTooSkewed": "The client's clock differs from the node's by more than 15 minutes.",
    "RequestTimeout": "The client stopped sending, or sent too slowly. Check the client and its network.",
    "ServiceUnavailable": "A store, shard, database or Vault is unavailable, or an encryption key is missing from "
    "`ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS`. The message and the `reason` field in the log say which.",
    "SignatureDoesNotMatch": "The secret key is wrong, or a [proxy](../deploy/tls.md) changes the path, "
    "`Host` or header names.",
    "SlowDown": "The node is overloaded, or a rate limit applies. "
    "Metrics show [which limit](../operate/monitor.md) was reached.",
}
"""Advice for the errors whose message alone does not say what to do."""

MALFORMED: Final = (
    (
        "session token over 6 KiB; IAM or STS call over 256 KiB",
        "400 InvalidToken; MaxMessageLengthExceeded",
    ),
    (
        "web identity of an unknown issuer, for another application, not signed by its issuer",
        "400 InvalidIdentityToken",
    ),
    ("POST form that its policy does not allow", "403 AccessDenied"),
    ("tampered chunk, wrong chunk or trailer signature", "403 SignatureDoesNotMatch"),
    ("`aws-chunked` on an unsigned payload without `x-amz-decoded-content-length`", "400 InvalidRequest"),
    (
        "archive with links, devices, sparse files, `..` in a name, headers over 64 KiB",
        "400 InvalidRequest",
    ),
    (
        "control character in a form field that becomes a header; NUL in a query parameter",
        "400 InvalidArgument",
    ),
    (
        "XML with a DOCTYPE, an entity, over 16 levels or 100,000 elements, or a tag over 128 KiB",
        "400 MalformedXML",
    ),
    ("key with NUL, broken percent-encoding or invalid UTF-8", "400 InvalidURI"),
    ("key below `_anvil/`, in any spelling", "403 UnauthorizedReservedNamespace"),
    (
        "request smuggling: Content-Length with chunked encoding, two lengths or hosts, control characters",
        "400, and the connection is closed",
    ),
    ("an invalid Host, or Transfer-Encoding in HTTP/1.0", "400, and the connection is closed"),
    (
        "HTTP/2 rapid reset, floods of CONTINUATION, SETTINGS, PING or empty frames, header bombs",
        "GOAWAY with ENHANCE_YOUR_CALM",
    ),
    ("malformed HTTP/2 request or trailers; gRPC message", "its stream is reset; INTERNAL, INVALID_ARGUMENT"),
    ("no message or several for a gRPC method that takes one; a compressed message", "UNIMPLEMENTED"),
)
"""What `tests/integration/hostile` sends, and the answer."""


def _domain_errors() -> Iterator[type[errors.DomainError]]:
    for _, found in sorted((vars(errors) | vars(standby)).items()):
        if inspect.isclass(found) and issubclass(found, errors.DomainError) and not found.__subclasses__():
            yield found


def _rest_status(found: type[errors.DomainError]) -> int:
    """The nearest ancestor's, as `control.api.problems` finds it."""
    return next(STATUS_OF[kind] for kind in found.__mro__ if kind in STATUS_OF)


def errors_page() -> str:
    common = [(code(name), str(ERRORS[name].status), advice) for name, advice in sorted(ADVICE.items())]
    s3_rows = [(code(name), str(kind.status), kind.message) for name, kind in sorted(ERRORS.items())]
    domain_rows = [
        (
            found.__name__,
            code(GRPC_STATUSES[found].name),
            str(_rest_status(found)),
            error_from_status(GRPC_STATUSES[found].name, "", {"anvil-error": found.__name__}).__class__.__name__,
        )
        for found in _domain_errors()
    ]
    return page(
        "Errors",
        "## What to look at",
        "This table suggests what to check for common errors. To find a failed request, search the logs for the "
        "value of the response's `x-amz-request-id` header.",
        table(("S3 code", "status", "look at"), common),
        "## S3",
        "Error codes, HTTP statuses and messages match those of AWS wherever AWS has an equivalent error. A response "
        "always includes a request id, and its message may be more specific than the one listed here.",
        table(("code", "status", "usual message"), s3_rows),
        "## Malformed requests",
        "Anvil rejects the following requests without changing any data. See also the other [protections against "
        "hostile input](../security/threat-model.md).",
        table(("request", "answer"), MALFORMED),
        "## Native API and REST",
        "This table maps each error to its gRPC status in the native API, its HTTP status in the REST API, and the "
        "exception that the Python client raises. REST errors are `application/problem+json` documents whose "
        "`detail` field explains the problem and how to correct it.",
        table(("error", "gRPC", "REST", "[Python client](../extensions/native-api.md)"), domain_rows),
    )
