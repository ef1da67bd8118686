"""Builds the JSON responses of the catalog, and translates the errors of other layers."""

from __future__ import annotations

import json
import logging

from dataplane import errors
from dataplane.tables.errors import CatalogError, ErrorKind
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response

logger = logging.getLogger("s3gateway.tables.responses")


def json_response(document: object, status: int = 200, *, metadata: bytes = b"") -> Response:
    """Return a JSON response. `metadata` is validated JSON text that becomes a further field of the document."""
    body = json.dumps(document, separators=(",", ":")).encode()
    if metadata:
        body = b"".join((body[:-1], b',"metadata":', metadata, b"}"))
    return Response(status, [(b"content-type", b"application/json"), (b"cache-control", b"no-store")], body)


def error_response(error: CatalogError | errors.DomainError | S3Error) -> Response:
    failure = error if isinstance(error, CatalogError) else _translate(error)
    name, status = failure.kind.value
    return json_response({"error": {"message": str(failure), "type": name, "code": status}}, status)


def _translate(error: errors.DomainError | S3Error) -> CatalogError:
    """Translate an error, never to a conflict, because only the catalog can rule out that a commit landed."""
    s3_error = error if isinstance(error, S3Error) else to_s3_error(error)
    if s3_error.status >= 500 or isinstance(error, errors.OperationAborted):
        logger.warning("A catalog request failed: %s", error)
        return CatalogError(ErrorKind.UNAVAILABLE, s3_error.message)
    message = error.message if isinstance(error, S3Error) else str(error)
    if isinstance(error, errors.NoSuchBucket):
        return CatalogError(ErrorKind.NO_WAREHOUSE, message)
    return CatalogError(ErrorKind.FORBIDDEN if s3_error.status == 403 else ErrorKind.BAD_REQUEST, message)
