"""Translates errors to `application/problem+json` responses (RFC 9457) for the REST API."""

from __future__ import annotations

import logging
import re
from typing import Any

from django.conf import settings
from django.core.exceptions import PermissionDenied, TooManyFieldsSent
from django.db import InterfaceError, OperationalError
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.views import defaults
from rest_framework import exceptions, status
from rest_framework.renderers import JSONRenderer
from rest_framework.response import Response

from control.request_ids import note_failure, request_id_of
from dataplane import errors
from dataplane.telemetry.failed_requests import Failure

logger = logging.getLogger("control.api.problems")

_NOT_AUTHENTICATED = "The request has no token. Send one as `Authorization: Token ...`; other schemes are ignored."

CONTENT_TYPE = "application/problem+json"
RETRY_AFTER_SECONDS = 5
_ROOT = "/api/"

# An error gets the status of its nearest base class. A test checks that every error has one.
STATUS_OF: dict[type[errors.DomainError], int] = {
    errors.NotFound: status.HTTP_404_NOT_FOUND,
    errors.Refused: status.HTTP_403_FORBIDDEN,
    errors.InvalidCredential: status.HTTP_401_UNAUTHORIZED,
    errors.InvalidToken: status.HTTP_401_UNAUTHORIZED,
    errors.ExpiredToken: status.HTTP_401_UNAUTHORIZED,
    errors.Conflict: status.HTTP_409_CONFLICT,
    errors.Unmet: status.HTTP_412_PRECONDITION_FAILED,
    errors.NotModified: status.HTTP_304_NOT_MODIFIED,
    errors.InvalidRange: status.HTTP_416_REQUESTED_RANGE_NOT_SATISFIABLE,
    errors.BadInput: status.HTTP_400_BAD_REQUEST,
    errors.OverLimit: status.HTTP_403_FORBIDDEN,
    errors.Unavailable: status.HTTP_503_SERVICE_UNAVAILABLE,
}


class ProblemRenderer(JSONRenderer):
    media_type = CONTENT_TYPE


def status_of(error: errors.DomainError) -> int:
    for kind in type(error).__mro__:
        if kind in STATUS_OF:
            return STATUS_OF[kind]
    raise LookupError(f"{type(error).__name__} has no HTTP status; add it to STATUS_OF")


def slug_of(error_name: str) -> str:
    """Return the stable, machine-readable slug of an error name, such as `bucket-not-empty` for `BucketNotEmpty`."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "-", error_name).lower()


def handle(error: Exception, context: dict[str, Any]) -> Response | None:
    """Convert an exception to a problem response. This is DRF's EXCEPTION_HANDLER.

    Return None for unexpected errors, so that Django logs the traceback and calls `server_error`.
    """
    if isinstance(error, OperationalError | InterfaceError):
        logger.warning(
            "A request found no database: %s", error, extra={"request_id": request_id_of(context["request"])}
        )
        error = errors.Unavailable("The database does not answer. Try again; the node's log has the cause.")
    if isinstance(error, errors.DomainError):
        response = _problem(context, status_of(error), type(error).__name__, str(error))
        note_failure(context["request"]._request, Failure.of(error, response.status_code))
        return response
    if isinstance(error, TooManyFieldsSent):
        error = exceptions.ParseError(f"A form or query may have {settings.DATA_UPLOAD_MAX_NUMBER_FIELDS:,} fields.")
    elif isinstance(error, Http404):
        error = exceptions.NotFound(str(error) or None)
    elif isinstance(error, PermissionDenied):
        error = exceptions.PermissionDenied()
    elif isinstance(error, exceptions.NotAuthenticated):
        error.detail = exceptions.ErrorDetail(_NOT_AUTHENTICATED, error.default_code)
    if not isinstance(error, exceptions.APIException):
        return None
    headers = {}
    if header := getattr(error, "auth_header", None):
        headers["WWW-Authenticate"] = header
    if (wait := getattr(error, "wait", None)) is not None:
        headers["Retry-After"] = str(int(wait) + 1)
    if isinstance(error, exceptions.ValidationError):
        return _problem(
            context, error.status_code, "InvalidRequest", "The request has invalid fields.", fields=error.detail
        )
    return _problem(context, error.status_code, type(error).__name__, str(error.detail), headers=headers)


def server_error(request: HttpRequest) -> HttpResponse:
    """Return a problem document for API requests and an HTML page otherwise. This is Django's `handler500`."""
    if not request.path_info.startswith(_ROOT):
        return defaults.server_error(request)
    code = status.HTTP_500_INTERNAL_SERVER_ERROR
    body = problem_document(
        request_id_of(request), code, "InternalError", "This is a fault of Anvil; the node's log has the cause."
    )
    return JsonResponse(body, status=code, content_type=CONTENT_TYPE)


def problem_document(request_id: str, http_status: int, name: str, detail: str) -> dict[str, Any]:
    return {
        "type": f"urn:anvil:problem:{slug_of(name)}",
        "title": slug_of(name).replace("-", " ").capitalize(),
        "status": http_status,
        "detail": detail,
        "request_id": request_id,
    }


def _problem(
    context: dict[str, Any],
    http_status: int,
    name: str,
    detail: str,
    *,
    fields: Any = None,
    headers: dict[str, str] | None = None,
) -> Response:
    request = context["request"]
    body = problem_document(request_id_of(request._request), http_status, name, detail)
    if fields is not None:
        body["fields"] = fields
        detail = f"{detail} {', '.join(map(str, fields)) if isinstance(fields, dict) else ''}"
    note_failure(request._request, Failure(name, detail))
    headers = dict(headers or {})
    if http_status == status.HTTP_503_SERVICE_UNAVAILABLE:
        headers.setdefault("Retry-After", str(RETRY_AFTER_SECONDS))
    request.accepted_renderer = ProblemRenderer()
    request.accepted_media_type = CONTENT_TYPE
    return Response(body, status=http_status, headers=headers, content_type=CONTENT_TYPE)
