"""Presents background work to the gateway as requests from the principal that ordered it."""

from __future__ import annotations

import secrets
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from anvil.s3.request_signing import encoded_path
from anvil.s3.signature import ALGORITHM
from dataplane.access.mandates import Mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.change_origin import current_origin
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied, DomainError, InvalidKey
from s3gateway.accounting import RequestOutcome
from s3gateway.admission.inflight import InflightRequests
from s3gateway.auth.authenticate import IN_HEADER
from s3gateway.auth.payload import EMPTY_SHA256
from s3gateway.authorization.context import RequestContext
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request, SignatureInfo
from s3gateway.http.response import Response
from s3gateway.http.stream import no_body
from s3gateway.native.errors import to_domain_error
from s3gateway.operations.call import Call
from s3gateway.routing.addressing import check_key
from s3gateway.routing.table import OPERATIONS
from s3gateway.services import GatewayServices

USER_AGENT: Final = b"Anvil-background-work"
"""Identifies delegated operations in access logs and for `aws:UserAgent`."""
_OPERATIONS: Final = {row.name: row for row in OPERATIONS}
_SIGNATURE: Final = SignatureInfo(IN_HEADER, ALGORITHM, payload_hash=EMPTY_SHA256.encode())
"""The signature attributed to background work.

No signature is sent that could leak or be replayed, so policies against weak signatures should not block the work.
"""
_NO_HEADERS: Final[Mapping[bytes, bytes]] = {}


@dataclass(frozen=True, slots=True)
class DelegatedCalls:
    services: GatewayServices
    flights: InflightRequests
    mandate: Mandate
    principal: Principal | None

    @asynccontextmanager
    async def check_call(
        self, operation: str, bucket: BucketRecord, key: str, headers: Mapping[bytes, bytes] = _NO_HEADERS
    ) -> AsyncIterator[Call]:
        """Yield a call whose key is valid and whose bucket's rules are loaded. The caller still has to authorize it.

        S3 errors leave the block as domain errors. Only a refusal is written to the bucket's access log.
        """
        call, outcome = self.call(operation, bucket, key, headers), RequestOutcome()
        try:
            if not key:
                raise InvalidKey(key, "a key cannot be empty")
            check_key(key)
            await call.authorization.load_rules(bucket)
            yield call
        except (DomainError, S3Error) as error:
            outcome.fail(error)
            if self.services.access_logs is not None:
                self.services.access_logs.note(call.context, outcome, 0)
            if isinstance(error, DomainError):
                raise
            raise self._domain_error(error, operation, bucket, key) from error

    @asynccontextmanager
    async def logged_call(
        self,
        operation: str,
        bucket: BucketRecord,
        key: str,
        headers: Mapping[bytes, bytes] = _NO_HEADERS,
        *,
        size: int = 0,
    ) -> AsyncIterator[Call]:
        """Yield a call as `check_call` does, but log a success too. `size` is the number of bytes written."""
        logs, outcome = self.services.access_logs, RequestOutcome()
        async with self.check_call(operation, bucket, key, headers) as call:
            outer_origin = call.bind_change_origin()
            try:
                yield call
            finally:
                current_origin.reset(outer_origin)
            if logs is not None:
                await logs.write_change(call.context, Response(200), size)
                outcome.code = "200"
                logs.note(call.context, outcome, size)

    def call(
        self, name: str, bucket: BucketRecord, key: str = "", headers: Mapping[bytes, bytes] = _NO_HEADERS
    ) -> Call:
        """Return a call for which nothing has been checked or loaded."""
        operation = _OPERATIONS[name]
        request = S3Request(
            operation.method,
            encoded_path(f"/{bucket.name}/{key}").encode(),
            operation.subresource.encode(),
            {b"user-agent": USER_AGENT, **headers},
            client_host=self.mandate.address or "",
            scheme="https" if self.mandate.secure else "http",
            tls_version=self.mandate.tls_version,
        )
        request.signature = None if self.principal is None else _SIGNATURE
        request_id = secrets.token_hex(8).upper()
        context = RequestContext(
            request_id, request, operation, bucket.name, key, principal=self.principal, bucket=bucket
        )
        return Call(context, self.services, no_body(), self.flights.untracked())

    def _domain_error(self, error: S3Error, operation: str, bucket: BucketRecord, key: str) -> DomainError:
        if error.code != "AccessDenied":
            return to_domain_error(error, key)
        return AccessDenied(f"{self.mandate.actor} was refused {operation} in {bucket.name!r}: {error.message}")
