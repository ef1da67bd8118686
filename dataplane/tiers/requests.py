"""Sends requests to the bucket of one tier, retries transient failures, and tracks outages."""

from __future__ import annotations

import logging
import time
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing
from typing import Final
from uuid import uuid4

from anvil.s3.request_signing import Credential
from dataplane.errors import TierUnavailable
from dataplane.metadata.models import TierRow
from dataplane.runtime.bulk import bulk_turn
from dataplane.telemetry import metrics
from dataplane.tiers.layout import FORMAT
from dataplane.tiers.outage import FIRST_PROBE_SECONDS, OutageBreaker
from dataplane.tiers.retries import FAIL_FAST, Attempts, RetryLimits
from dataplane.transport.remote_s3 import (
    BodyStream,
    RemoteEndpoint,
    RemoteResponse,
    RemoteResponseError,
    RemoteS3Client,
    RemoteUnreachable,
)

logger = logging.getLogger("dataplane.tiers.bucket")  # Operators filter by this name.

NO_WAITING_SECONDS: Final = 900.0
"""The time for which failing objects are not waited for, once that has been in vain although the tier answered."""
_MISSING_CODES: Final = ("NoSuchKey", "InvalidRange")

RemoteFailure = RemoteUnreachable | RemoteResponseError


class RemoteObjectMissing(Exception):
    """The object does not exist, or ends before the requested range."""


class TierRequests:
    """Requests for the objects of one revision of a tier. All methods raise `TierUnavailable`."""

    def __init__(self, client: RemoteS3Client, tier: TierRow, secret_key: str) -> None:
        self.outage = OutageBreaker(self._probe)
        self._client = client
        self._tier = tier
        self._endpoint = RemoteEndpoint(tier.url, tier.region, Credential(tier.access_key, secret_key))
        self._is_outage_logged = False
        self._failed_probes = 0
        self._no_waiting_until = 0.0

    def path(self, key: str) -> str:
        return f"/{self._tier.bucket}/{self._tier.prefix}{key}"

    async def upload(self, key: str, headers: Mapping[str, str], body: BodyStream, size: int) -> RemoteResponse:
        """Send a stream, which cannot be repeated. The task queue retries the whole transfer."""
        await self._admit(FAIL_FAST)
        try:
            response = await self._client.request(
                self._endpoint, "PUT", self.path(key), headers=headers, body=body, size=size
            )
        except RemoteUnreachable as error:
            self.outage.record_failure(str(error))
            raise self._unavailable("PutObject", error) from None
        except RemoteResponseError as error:
            raise self._unavailable("PutObject", error) from None
        self._record_response()
        return response

    async def send(
        self,
        operation: str,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        limits: RetryLimits,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        tolerates: Callable[[RemoteResponseError], bool] = lambda _: False,
    ) -> RemoteResponse | None:
        """Send a small idempotent request. Return None after a permanent error that the caller `tolerates`."""
        await self._admit(limits)
        attempts = Attempts(limits)
        while True:
            try:
                response = await self._client.request(
                    self._endpoint,
                    method,
                    path,
                    query,
                    headers=headers,
                    body=body,
                    timeout_seconds=attempts.timeout_seconds,
                )
            except (RemoteUnreachable, RemoteResponseError) as error:
                if isinstance(error, RemoteResponseError) and not error.is_transient and tolerates(error):
                    self._record_response()
                    return None
                await self._wait_for_retry(operation, error, attempts)
            else:
                self._record_response()
                return response

    async def download(self, key: str, span: range, limits: RetryLimits) -> AsyncGenerator[bytes]:
        """Yield a range of an object, or less if the object ends in it. Also raises `RemoteObjectMissing`.

        A broken transfer resumes at once, because stores disconnect readers that pause.
        """
        await self._admit(limits)
        attempts, received = Attempts(limits), metrics.TIER_BYTES.labels(self._tier.name, "received")
        while requested := span:
            pieces = self._client.read_range(
                self._endpoint, self.path(key), span, timeout_seconds=attempts.timeout_seconds
            )
            try:
                async with aclosing(pieces):
                    async for piece in pieces:
                        self._record_response()
                        received.inc(len(piece))
                        span = span[len(piece) :]
                        yield piece
                        await bulk_turn()
            except (RemoteUnreachable, RemoteResponseError) as error:
                if isinstance(error, RemoteResponseError) and error.code in _MISSING_CODES:
                    self._record_response()
                    raise RemoteObjectMissing from None
                if span == requested:
                    await self._wait_for_retry("GetObject", error, attempts)
                else:
                    attempts = Attempts(limits)
            else:
                return

    async def _admit(self, limits: RetryLimits) -> None:
        if not await self.outage.admit(limits.outage_seconds):
            raise TierUnavailable(self._tier.name, self.outage.reason)

    async def _wait_for_retry(self, operation: str, error: RemoteFailure, attempts: Attempts) -> None:
        """Wait until a failed request may be sent again, or raise `TierUnavailable`."""
        unavailable = self._unavailable(operation, error)
        if not error.is_transient:
            self._record_response()
            raise unavailable from None
        if await attempts.wait_for_next_attempt():
            return
        self.outage.record_failure(unavailable.reason)
        outage_seconds = attempts.limits.outage_seconds
        if not outage_seconds:
            if attempts.round_seconds_left > FIRST_PROBE_SECONDS:
                await self.outage.admit(0.0)  # The first probe tells the caller whether this is an outage.
            raise unavailable from None
        has_time, failed_probes = attempts.has_time_for_round, self._failed_probes
        await self._admit(attempts.limits)
        # If no probe has failed, the tier fails only for some objects. There may be millions of them.
        if self._failed_probes == failed_probes and time.monotonic() < self._no_waiting_until:
            raise unavailable from None
        if not has_time:
            self._no_waiting_until = time.monotonic() + NO_WAITING_SECONDS
            raise unavailable from None
        await attempts.wait_for_next_round()

    async def _probe(self) -> str:
        """Request an object that does not exist. Return the reason why the tier is unavailable, or ""."""
        attempts, path = Attempts(FAIL_FAST), self.path(f"{FORMAT}/{uuid4()}")
        while True:
            try:
                await self._client.request(self._endpoint, "GET", path, timeout_seconds=attempts.timeout_seconds)
            except (RemoteUnreachable, RemoteResponseError) as error:
                if error.is_transient:
                    if await attempts.wait_for_next_attempt():
                        continue
                    reason = self._unavailable("GetObject", error).reason
                    if not self._is_outage_logged:
                        logger.warning("A tier is unreachable", extra={"tier": self._tier.name, "reason": reason})
                    self._is_outage_logged = True
                    self._failed_probes += 1
                    return reason
            self._is_outage_logged = False
            return ""

    def _record_response(self) -> None:
        self._is_outage_logged = False
        self.outage.record_response()

    def _unavailable(self, operation: str, error: RemoteFailure) -> TierUnavailable:
        tier = self._tier
        if isinstance(error, RemoteUnreachable):
            return TierUnavailable(tier.name, str(error))
        return TierUnavailable(tier.name, f"{tier.url} refused {operation} in the bucket {tier.bucket!r}: {error}")
