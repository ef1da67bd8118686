"""Maps errors to the JSON error responses of S3 Vectors. A test checks that every domain error is covered."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from dataplane import errors
from s3gateway.http.errors import S3Error


class VectorErrorResponse(NamedTuple):
    name: str
    status: int
    document: bytes


_KINDS: Final[Mapping[type[errors.DomainError], tuple[str, int]]] = {
    errors.NotFound: ("NotFoundException", 404),
    errors.Conflict: ("ConflictException", 409),
    errors.Refused: ("AccessDeniedException", 403),
    errors.Unmet: ("ValidationException", 400),
    errors.BadInput: ("ValidationException", 400),
    errors.OverLimit: ("ServiceQuotaExceededException", 402),
    errors.Overloaded: ("TooManyRequestsException", 429),
    errors.Unavailable: ("ServiceUnavailableException", 503),
}
_NAME_BY_STATUS: Final = {400: "ValidationException", 403: "AccessDeniedException", 408: "RequestTimeoutException"}


def to_vector_error(error: errors.DomainError | S3Error) -> VectorErrorResponse:
    """Return the S3 Vectors response for an error. An `S3Error` means that the request or its signature is invalid."""
    document: dict[str, Any] = {"message": str(error)}
    if isinstance(error, S3Error):
        document["message"] = error.message
        name = _NAME_BY_STATUS.get(error.status, "ServiceUnavailableException")
        return VectorErrorResponse(name, error.status, _serialize(document))
    name, status = next(_KINDS[kind] for kind in type(error).__mro__ if kind in _KINDS)
    if isinstance(error, errors.InvalidArgument):
        document["fieldList"] = [{"path": error.name, "message": error.reason}]
    if isinstance(error, errors.MetadataUnavailable):  # The details appear only in the log.
        document["message"] = "Try again later."
    return VectorErrorResponse(name, status, _serialize(document))


def _serialize(document: Mapping[str, Any]) -> bytes:
    return json.dumps(document, ensure_ascii=False).encode(errors="replace")
