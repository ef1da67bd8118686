"""Processes S3 Vectors requests from authentication to response, separately from the S3 pipeline.

They arrive on the S3 port, and are recognized by the service name `s3vectors` in their credential scope.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final
from urllib.parse import unquote

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.contracts.tenant_limits import Quota, Quotas, region_refusal
from dataplane.errors import DomainError, InvalidCredential, Unavailable
from dataplane.objects.store import ObjectStore
from dataplane.ports import Directory
from dataplane.runtime.fairness.loop_turns import in_turns
from dataplane.search.vectors.store import VectorStore
from dataplane.telemetry.failed_requests import Failure
from dataplane.usage.quotas import NO_RESERVATION, QuotaReservation
from s3gateway.admission.body_buffer import read_full_body
from s3gateway.admission.inflight import InflightRequest
from s3gateway.auth.authenticate import Authenticator
from s3gateway.authorization.condition_values import request_values
from s3gateway.authorization.context import RequestContext
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.routing.spec import Operation, ResourceScope
from s3gateway.settings import GatewaySettings
from s3gateway.vectors.call import SERVICE, VectorCall
from s3gateway.vectors.documents import parse_document
from s3gateway.vectors.errors import to_vector_error
from s3gateway.vectors.operations import OPERATIONS
from s3gateway.vectors.parameters import VectorParameters

logger = logging.getLogger("s3gateway.vectors.adapter")

MAX_BODY_BYTES: Final = 20 << 20
"""The maximum size of a request body, as in S3 Vectors."""

_TAGS: Final = b"/tags/"
_SIGNED: Final = re.compile(rb"/s3vectors/aws4_request\b")
_OPERATION_RECORDS: Final = {name: Operation(name, "POST", ResourceScope.SERVICE, "") for name in OPERATIONS}
"""The operation records by name, for metrics and the access log."""
_PATHS: Final = {f"/{name}".encode(): name for name in OPERATIONS if "Tag" not in name}
_STORING: Final = ("CreateVectorBucket", "CreateIndex", "PutVectors")
_TAG_OPERATIONS: Final = {"GET": "ListTagsForResource", "POST": "TagResource", "DELETE": "UntagResource"}


def vector_operation(request: S3Request) -> str:
    """Return the name of the request's S3 Vectors operation, or "" for any other request."""
    path = request.raw_path
    name = _PATHS.get(path) or (_TAG_OPERATIONS.get(request.method) if path.startswith(_TAGS) else None)
    if not name or _SIGNED.search(request.headers.get(b"authorization", b"")) is None:
        return ""
    return name


class VectorAdapter:
    """The handler of S3 Vectors requests. Each worker has one instance."""

    def __init__(
        self,
        store: VectorStore,
        authenticator: Authenticator,
        settings: GatewaySettings,
        objects: ObjectStore,
        directory: Directory,
    ) -> None:
        """Set up the adapter. `objects` is used to enforce quotas."""
        self._objects = objects
        self._directory = directory
        self._store = store
        self._authenticator = authenticator
        self._settings = settings

    async def handle(
        self, name: str, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Response:
        """Run an operation and return its response. Only unexpected errors and `ClientDisconnected` propagate."""
        context.operation = _OPERATION_RECORDS[name]
        identified = b"x-amzn-requestid", context.request_id.encode()  # SDKs read this name in JSON protocols.
        try:
            result = await self._perform(name, context, stream, now_seconds, flight)
            return _reply(200, await _serialize(result), identified)
        except (DomainError, S3Error) as error:
            if isinstance(error, Unavailable):
                logger.warning("%s failed: %s", name, error)
            kind, status, document = to_vector_error(error)
            context.failure = Failure.of(error, status, kind)
            return _reply(status, document, identified, (b"x-amzn-errortype", kind.encode()))

    async def _perform(
        self, name: str, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Mapping[str, Any]:
        request = context.request
        body = await read_full_body(
            request,
            stream,
            flight,
            partial(self._authenticator.claimed_caller, request, now_seconds, SERVICE),
            max_bytes=MAX_BODY_BYTES,
            free_bytes=self._settings.small_body_bytes,
        )
        digest = hashlib.sha256(body).hexdigest().encode()
        signed = request.with_encoded_path()
        principal = await self._authenticator.authenticate_call(signed, now_seconds, SERVICE, digest)
        if principal is None:
            raise InvalidCredential("")
        context.principal = principal
        flight.assign_caller(principal)
        await self._directory.update_vector_policies(principal)
        values = request_values(request, principal, self._settings, now_seconds)
        parameters = VectorParameters({**await parse_document(body, flight.hold_verified), **_url_parameters(request)})
        region, reserve_quota = self._settings.region, partial(self._reserve_quota, principal)
        call = VectorCall(f"{SERVICE}:{name}", parameters, principal, values, region, self._store, reserve_quota)
        if name in _STORING and not principal.may_store_in(region, *self._settings.former_regions):
            raise region_refusal(region, principal.tenant_name, principal.regions or ())
        if name == "PutVectors":
            await self._objects.require_space()
        await flight.schedule(name, is_costly=True)
        return await in_turns(OPERATIONS[name](call))

    def _reserve_quota(self, principal: Principal, size: int) -> QuotaReservation:
        if principal.quota_bytes is None:
            return NO_RESERVATION
        # Vectors are in no bucket, so only the tenant's quota applies.
        quotas = Quotas(tenant=Quota(principal.quota_bytes))
        tenant, region = (principal.tenant_id, principal.tenant_name), self._settings.region
        return self._objects.reserve_quota(
            BucketRecord(0, "", *tenant, region, datetime.now(UTC), quotas=quotas), size=size
        )


def _url_parameters(request: S3Request) -> dict[str, Any]:
    if not request.raw_path.startswith(_TAGS):
        return {}
    arn = unquote(request.raw_path.removeprefix(_TAGS).decode("latin-1"))
    return {"resourceArn": arn, "tagKeys": [value for key, value in request.query.pairs if key == "tagKeys"]}


async def _serialize(result: Mapping[str, Any]) -> bytes:
    """Serialize a result as JSON. A result with vector data is slow to format, so that runs in a thread."""
    write = partial(json.dumps, result, ensure_ascii=False, separators=(",", ":"))
    vectors = result.get("vectors")
    text = await asyncio.to_thread(write) if vectors and "data" in vectors[0] else write()
    return text.encode()


def _reply(status: int, document: bytes, *headers: tuple[bytes, bytes]) -> Response:
    return Response(status, [(b"content-type", b"application/json"), *headers], document)
