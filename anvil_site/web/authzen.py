"""Implements the AuthZEN Authorization API 1.0, which checks whether relationships grant a permission.

API gateways call it on the API port, with JSON over HTTP, before they forward a request.
"""

from __future__ import annotations

import json
import logging
from contextlib import aclosing
from typing import Any, Final

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from dataplane import errors
from dataplane.access.actions import RELATION_READ
from dataplane.contracts.connection import TLS_VERSION
from dataplane.native import client_metadata
from dataplane.native.authentication import CallAuthenticator
from dataplane.relations.api_types import CheckRequest
from dataplane.relations.bucket_schema import object_id
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.port import RelationshipStore
from dataplane.relations.relationship import ObjectRef, Subject

logger = logging.getLogger("anvil_site.web.authzen")

MAX_BYTES: Final = 64 * 1024
"""The maximum size of a request body."""
_REQUEST_ID: Final = "x-request-id"
_STATUS: Final[tuple[tuple[type[errors.DomainError], int], ...]] = (
    (errors.AccessDenied, 403),
    (errors.Refused, 401),
    (errors.Unavailable, 503),
    (errors.DomainError, 400),
)


class AuthZenApplication:
    """The ASGI application that serves AuthZEN evaluation requests."""

    def __init__(self, relations: RelationshipStore, callers: CallAuthenticator) -> None:
        self._relations = relations
        self._callers = callers

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        answer: dict[str, Any] | str
        try:
            status, answer = 200, await self._evaluate(request)
        except ClientDisconnect:
            status, answer = 400, "The request body is incomplete."
        except errors.DomainError as error:
            status = next(status for kind, status in _STATUS if isinstance(error, kind))
            answer = str(error)
        except Exception:
            logger.exception("An evaluation failed")
            status, answer = 500, "Anvil has failed; its log says why."
        response = Response(json.dumps(answer), status, media_type="application/json")
        for request_id in request.headers.getlist(_REQUEST_ID):
            response.headers.append(_REQUEST_ID, request_id)
        if status == 401:
            response.headers["www-authenticate"] = "Bearer"
        await response(scope, receive, send)

    async def _evaluate(self, request: Request) -> dict[str, Any]:
        metadata = _Metadata(request.scope)
        await self._callers.principal(metadata)  # The body of an unknown caller is not read.
        question = parse_evaluation(await _read(request))
        principal = await self._callers.require_relations(metadata, [(RELATION_READ, question.thing.type)])
        [found] = await self._relations.check(principal.tenant_id, [question])
        if not isinstance(found, PermissionResult):
            raise found
        response: dict[str, Any] = {"decision": found.holds is True}
        if found.missing:
            response["context"] = {"missing_context": sorted(found.missing)}
        return response


def parse_evaluation(body: bytes) -> CheckRequest:
    """Parse the body of an evaluation request. Raise `InvalidArgument` if a field is missing or malformed."""
    try:
        document = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise errors.InvalidArgument("body", body[:64].decode(errors="replace"), f"it is not JSON: {error}") from error
    resource, subject = (
        (_text(document, name, "type"), object_id(_text(document, name, "id"))) for name in ("resource", "subject")
    )
    context = document.get("context") or {}
    if not isinstance(context, dict):
        raise errors.InvalidArgument("context", str(context)[:64], "it must be a JSON object")
    return CheckRequest(ObjectRef(*resource), _text(document, "action", "name"), Subject(*subject), context)


def _text(document: Any, part: str, name: str) -> str:
    found = document.get(part) if isinstance(document, dict) else None
    value = found.get(name) if isinstance(found, dict) else None
    if not isinstance(value, str) or not value:
        raise errors.InvalidArgument(f"{part}.{name}", str(value)[:64], "it must be a text")
    return value


async def _read(request: Request) -> bytes:
    """Read the request body. Raise `InvalidArgument` if it exceeds `MAX_BYTES`."""
    body = b""
    async with aclosing(request.stream()) as chunks:
        async for chunk in chunks:
            body += chunk
            if len(body) > MAX_BYTES:
                raise errors.InvalidArgument("body", f"more than {MAX_BYTES} bytes", "ask a shorter question")
    return body


class _Metadata:
    """An adapter that presents HTTP headers as gRPC metadata.

    The client's address and scheme are always taken from the connection.
    """

    def __init__(self, scope: Scope) -> None:
        sent: dict[str, str] = {}
        for raw_name, raw_value in scope["headers"]:
            name, value = raw_name.decode("latin-1"), raw_value.decode("latin-1")
            if not name.startswith(client_metadata.PREFIX):
                sent[name] = f"{sent[name]},{value}" if name in sent else value
        sent[client_metadata.ADDRESS] = (scope.get("client") or ("",))[0]
        sent[client_metadata.SCHEME] = scope.get("scheme", "http")
        sent[client_metadata.TLS_VERSION] = scope.get("state", {}).get(TLS_VERSION, "")
        if "user-agent" in sent:
            sent[client_metadata.AGENT] = sent["user-agent"]
        self._headers = list(sent.items())

    def invocation_metadata(self) -> list[tuple[str, str]]:
        return self._headers
