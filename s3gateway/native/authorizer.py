"""Admits and authorizes native API calls through the same steps as S3 requests.

Each call is converted to the equivalent S3 request. The same code and policies therefore decide access, and determine
the owner and encryption of new objects.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Mapping
from types import TracebackType
from typing import Final
from urllib.parse import urlencode

from anvil.s3.request_signing import encoded_path
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import DomainError, InvalidArgument, Overloaded, WrongRegion
from dataplane.native.authorizer import AccessRequest, NativeCaller, WatchScope
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.runtime.fairness.loop_turns import end_step
from dataplane.telemetry import metrics
from s3gateway.access_logs.lines import is_change
from s3gateway.accounting import RequestOutcome
from s3gateway.admission.inflight import CancelReason, InflightRequest, InflightRequests
from s3gateway.admission.request_cost import COSTLY_OPERATIONS, request_kind
from s3gateway.authorization.condition_values import request_values
from s3gateway.authorization.context import RequestContext
from s3gateway.http.client_address import audited_address
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.http.stream import no_body
from s3gateway.native.admitted_call import AdmittedCall
from s3gateway.native.errors import raise_domain_error, translate_errors
from s3gateway.operations.call import Call
from s3gateway.operations.visible_objects import VisibleObjects
from s3gateway.routing.addressing import check_bucket_name, check_key
from s3gateway.routing.spec import ResourceScope
from s3gateway.routing.table import OPERATIONS
from s3gateway.services import GatewayServices

logger = logging.getLogger("s3gateway.native.authorizer")

_OPERATIONS: Final = {row.name: row for row in OPERATIONS}


class NativeAuthorizer:
    """A worker's `dataplane.native.authorizer.Authorizer`. It shares its request limits with the S3 gateway."""

    def __init__(self, services: GatewayServices, flights: InflightRequests) -> None:
        self._services = services
        self.flights = flights
        self.access_logs = services.access_logs

    def admit(self, wanted: AccessRequest) -> _Admission:
        return _Admission(self, wanted)

    async def check(self, wanted: AccessRequest) -> BucketRecord:
        return (await self._authorize(wanted, allow_partial=False)).bucket

    async def _authorize(self, wanted: AccessRequest, *, allow_partial: bool) -> Call:
        """Authorize a call without taking a request slot.

        With `allow_partial`, permission to see some keys is enough.
        """
        call, outcome = self.call(wanted, self.flights.untracked()), RequestOutcome()
        try:
            with translate_errors(call):
                await self.allow(call)
                call.authorization.after_handler()
                if call.authorization.visible is not None and not allow_partial:
                    raise S3Error("AccessDenied")
            outcome.code = "200"
        except DomainError as error:
            outcome.fail(error)
            raise
        finally:
            if wanted.logged_as and outcome.code and self.access_logs is not None:
                call.context.logged_as = wanted.logged_as
                self.access_logs.note(call.context, outcome, 0)
        return call

    async def watch(self, wanted: AccessRequest) -> WatchScope:
        call = await self._authorize(wanted, allow_partial=True)
        if call.authorization.visible is None:
            return WatchScope(call.bucket, call.objects)
        return WatchScope(call.bucket, VisibleObjects(call), call.authorization.listed)

    def client_address(self, peer: str, headers: Mapping[bytes, bytes]) -> str:
        request = S3Request("POST", b"/", b"", headers, client_host=peer)
        return audited_address(request, self._services.settings.trusted_proxies)

    def condition_values(self, caller: NativeCaller) -> ConditionLookup:
        request = S3Request(
            "POST",
            b"/",
            b"",
            caller.headers,
            client_host=caller.address,
            scheme=caller.scheme,
            tls_version=caller.tls_version,
            http_version="2",
        )
        return request_values(request, caller.principal, self._services.settings, time.time())

    async def allow(self, call: Call) -> None:
        """Validate a call, find its bucket and authorize it. Object calls without a key are authorized later."""
        context = call.context
        operation = context.operation
        assert operation is not None, "every call has one"
        self._check_size(context.request)
        if operation.scope is not ResourceScope.SERVICE:
            check_bucket_name(context.bucket_name)
        if operation.needs_bucket:
            context.bucket = await call.find_bucket(context.bucket_name)
            usage_of_call().bucket = context.bucket
        if operation.scope is not ResourceScope.OBJECT or context.key:
            check_key(context.key)
            await call.authorization.before_lookup()

    def _check_size(self, request: S3Request) -> None:
        """Apply S3's header size limit to the message fields that correspond to headers and query parameters."""
        limit, headers = self._services.settings.max_header_bytes, request.headers
        size = len(request.raw_query) + sum(map(len, headers)) + sum(map(len, headers.values()))
        if size > limit:
            raise InvalidArgument("message", f"{size} bytes", f"all but keys and data has at most {limit} together")

    def call(self, wanted: AccessRequest, flight: InflightRequest) -> Call:
        caller, operation = wanted.caller, _OPERATIONS[wanted.operation]
        path, query, headers = f"/{wanted.bucket}/{wanted.key}", b"", caller.headers
        if wanted.query:
            query = urlencode(wanted.query).encode()
        if wanted.headers:
            headers = {**headers, **{name.encode(): value.encode() for name, value in wanted.headers.items()}}
        request = S3Request(
            operation.method,
            encoded_path(path).encode(),
            query,
            headers,
            client_host=caller.address,
            scheme=caller.scheme,
            tls_version=caller.tls_version,
            http_version="2",
        )
        context = RequestContext(
            caller.request_id, request, operation, wanted.bucket, wanted.key, principal=caller.principal
        )
        context.native_credentials, context.needs_tls = caller.credentials, caller.needs_tls
        return Call(context, self._services, no_body(), flight)


def _require_own_region(call: Call, region: str) -> None:
    endpoints = call.settings.region_endpoints
    if region in endpoints and region != call.settings.region:
        raise WrongRegion(call.context.bucket_name, region, next(iter(endpoints[region]), ""))


class _Admission:
    """The context manager that admits and logs one call.

    It is a class because a generator would cost a small call more than its authorization does.
    """

    __slots__ = ("_admitted", "_authorizer", "_call", "_flight", "_outcome", "_wanted")

    def __init__(self, authorizer: NativeAuthorizer, wanted: AccessRequest) -> None:
        self._authorizer = authorizer
        self._wanted = wanted

    async def __aenter__(self) -> AdmittedCall:
        authorizer, wanted = self._authorizer, self._wanted
        flights = authorizer.flights
        refused = flights.full
        flight = self._flight = flights.enter()
        call = self._call = authorizer.call(wanted, flight)
        self._admitted, self._outcome = AdmittedCall(call), RequestOutcome()
        try:
            if refused:
                flights.release_slot(flight)
                metrics.S3_REFUSALS_REQUESTS.inc()
                raise Overloaded("The number of requests that this node serves at once")
            principal = wanted.caller.principal
            flight.assign_caller(principal)
            try:
                kind = request_kind(wanted.operation, wanted.bucket, call.request)
                await flight.schedule(kind, is_costly=wanted.operation in COSTLY_OPERATIONS)
                await end_step()
                if wanted.region:
                    _require_own_region(call, wanted.region)
                elif wanted.operation == "CreateBucket":
                    _require_own_region(call, call.settings.region_for_new_bucket(principal))
                await authorizer.allow(call)
            except Exception as error:
                raise_domain_error(call, error)
                raise
        except BaseException as error:
            self._end(error)
            raise
        usage_of_call().is_admitted = True
        call.bind_change_origin()
        return self._admitted

    async def __aexit__(
        self, _kind: type[BaseException] | None, error: BaseException | None, _traceback: TracebackType | None
    ) -> None:
        call, logs = self._call, self._authorizer.access_logs
        try:
            try:
                if error is not None:
                    raise error
                if self._wanted.key:
                    call.authorization.after_handler()
                if logs is not None and is_change(call.context.operation):
                    await logs.write_change(call.context, Response(200), self._admitted.received_bytes)
            except Exception as refusal:
                raise_domain_error(call, refusal)
                raise
        except BaseException as failure:
            self._end(failure)
            raise
        self._end(None)

    def _end(self, error: BaseException | None) -> None:
        """Release the call's slot and log its outcome. Raises `Overloaded` if it was cancelled for taking too long."""
        authorizer, flight, outcome = self._authorizer, self._flight, self._outcome
        outcome.code = "200" if error is None else "500"
        try:
            if isinstance(error, DomainError):
                outcome.fail(error)
            elif isinstance(error, asyncio.CancelledError):
                outcome.code = "499"
                if flight.ending is not None and flight.ending is not CancelReason.CLIENT_GONE:
                    flight.task.uncancel()
                    operation = self._wanted.operation
                    logger.warning("Native call aborted: %s", flight.ending.value, extra={"operation": operation})
                    raise Overloaded("The time that this call may take") from None
        finally:
            authorizer.flights.leave(flight)
            if authorizer.access_logs is not None:
                outcome.sent_bytes = self._admitted.sent_bytes
                authorizer.access_logs.note(self._call.context, outcome, self._admitted.received_bytes)
