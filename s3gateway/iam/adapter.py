"""Handles IAM and STS requests from authentication to response, separately from the S3 pipeline."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from dataplane.contracts.identity import ExternalCaller
from dataplane.errors import DomainError, Unavailable
from dataplane.ports import AccountCall, Accounts
from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.fairness.loop_turns import in_turns
from dataplane.telemetry.failed_requests import Failure
from s3gateway.admission.body_buffer import read_full_body
from s3gateway.admission.inflight import InflightRequest
from s3gateway.auth.authenticate import Authenticator
from s3gateway.authorization.condition_values import request_values
from s3gateway.authorization.context import RequestContext
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.iam.calls import parse_parameters
from s3gateway.iam.error_codes import to_iam_error
from s3gateway.iam.responses import error_document, result_document
from s3gateway.iam.sts_events import report_sts_failure, report_sts_success
from s3gateway.routing.spec import Operation, ResourceScope
from s3gateway.settings import KIB, GatewaySettings

logger = logging.getLogger("s3gateway.iam.adapter")

MAX_BODY_BYTES: Final = 256 * KIB
"""The maximum size of a request body. It allows for an encoded policy of 6,144 characters plus whitespace."""
CONCURRENT_CALLS: Final = 2
"""The number of signed calls that run at once. Their threads compete with the event loop for the GIL."""
MAX_WAITING_CALLS: Final = 512
_OPERATIONS: Final = {name: Operation(name.upper(), "POST", ResourceScope.SERVICE, "") for name in ("iam", "sts")}
"""The placeholder operations that represent IAM and STS requests in metrics and the access log."""


class AccountAdapter:
    """Serves the IAM and STS requests of one worker."""

    def __init__(self, accounts: Accounts, authenticator: Authenticator, settings: GatewaySettings) -> None:
        self._accounts = accounts
        self._authenticator = authenticator
        self._settings = settings
        self._slots = ByteBudget("IAM and STS calls", CONCURRENT_CALLS, max_waiting=MAX_WAITING_CALLS)

    async def handle(
        self, service: str, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Response:
        """Return the result or error response for a request. Only `ClientDisconnected` and unexpected errors escape."""
        context.operation = _OPERATIONS[service]
        parameters: dict[str, str] = {}
        caller = ExternalCaller()
        try:
            body = await read_full_body(
                context.request,
                stream,
                flight,
                partial(self._authenticator.claimed_caller, context.request, now_seconds, service),
                max_bytes=MAX_BODY_BYTES,
                free_bytes=self._settings.small_body_bytes,
            )
            parameters = parse_parameters(context.request.raw_query, body)
            payload_hash = hashlib.sha256(body).hexdigest().encode()
            principal = context.principal = await self._authenticator.authenticate_call(
                context.request, now_seconds, service, payload_hash
            )
            values = request_values(context.request, principal, self._settings, now_seconds)
            call = AccountCall(service, parameters, principal, values, now_seconds, context.request_id, caller)
            if principal is not None:
                flight.identify(principal)
                await flight.hold_verified(len(body))
            await flight.schedule(parameters.get("Action"), is_costly=True)
            result = await in_turns(self._perform(call))
            if service == "sts" and result is not None:
                report_sts_success(context, caller, parameters, result, self._settings.accountless_tenant)
            document = result_document(service, parameters["Action"], result, context.request_id)
            return Response(200, [(b"content-type", b"text/xml")], document)
        except (DomainError, S3Error) as error:
            if isinstance(error, Unavailable):
                logger.warning("%s request failed: %s", service, error)
            code, status, message = to_iam_error(error, service)
            context.failure = Failure.of(error, status, code)
            if service == "sts":
                report_sts_failure(context, caller, parameters, code)
            document = error_document(service, code, message, status, context.request_id)
            return Response(status, [(b"content-type", b"text/xml")], document)

    async def _perform(self, call: AccountCall) -> Mapping[str, Any] | None:
        if call.principal is None or call.parameters.get("Action", "").startswith("AssumeRoleWith"):
            return await self._accounts.handle(call)  # It may wait for an identity provider, and has its own limit.
        taken = await self._slots.take(1)
        try:
            return await self._accounts.handle(call)
        finally:
            self._slots.give(taken)
