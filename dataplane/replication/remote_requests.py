"""Requests to one bucket at a remote. Their failures become replication errors, which do not name the object."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeVar

from anvil.s3.backoff import Backoff
from anvil.s3.errors import MalformedResponse
from anvil.s3.protocol import content_md5, is_unsupported
from dataplane.errors import DomainError
from dataplane.replication.attempt import DestinationDownError, ReplicationError, redact_key
from dataplane.replication.rules import ReplicationRule
from dataplane.transport.remote_s3 import (
    BodyLengthError,
    BodyStream,
    RemoteEndpoint,
    RemoteResponse,
    RemoteResponseError,
    RemoteS3Client,
    RemoteUnreachable,
)

_Parsed = TypeVar("_Parsed")

VERSION_ID: Final = "x-amz-version-id"
MAX_ATTEMPTS: Final = 5
"""The attempts for one request. Without them, an object of many parts would start over after each failure."""
BACKOFF = Backoff(first_seconds=0.05)
RETRY_SECONDS: Final = 10.0
"""The time after which a request gets no third attempt, so that a remote that hangs costs only two timeouts."""
_DOWN_CODES: Final = frozenset(
    (
        "AuthorizationHeaderMalformed",
        "InvalidAccessKeyId",
        "NoSuchBucket",
        "RequestTimeTooSkewed",
        "SignatureDoesNotMatch",
    )
)


class ReplicaRejectedError(ReplicationError):
    """The remote refused a request because of this version or its attributes."""

    def __init__(self, reason: str, refusal: RemoteResponseError) -> None:
        super().__init__(reason)
        self.status = refusal.status
        self.code = refusal.code
        self.remote_message = str(refusal)
        """The remote's own words, which may contain the key."""
        self.is_unsupported = is_unsupported(refusal.status, self.remote_message)


class RemoteBucketClient:
    def __init__(
        self,
        stores: RemoteS3Client,
        endpoint: RemoteEndpoint,
        rule: ReplicationRule,
        on_unreachable: Callable[[], None],
    ) -> None:
        self._stores = stores
        self._endpoint = endpoint
        self._rule = rule
        self._on_unreachable = on_unreachable

    async def send(
        self,
        operation: str,
        method: str,
        key: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes | Callable[[], BodyStream] = b"",
        size: int | None = None,
    ) -> RemoteResponse:
        """Send the S3 `operation` for a key, or for the bucket if `key` is empty.

        Transient failures are retried, so a streamed `body` is a function that opens it for each attempt.
        Raise `ReplicaRejectedError`, or `DestinationDownError` if any other request would fail too.
        """
        path = f"/{self._rule.bucket}/{key}" if key else f"/{self._rule.bucket}"
        try:
            return await _with_retries(
                lambda: self._stores.request(
                    self._endpoint,
                    method,
                    path,
                    query,
                    headers=headers,
                    body=body() if callable(body) else body,
                    size=size,
                )
            )
        except BodyLengthError as error:
            raise ReplicationError(f"{error} Check the version with `anvil verify --read`.") from error
        except RemoteUnreachable as error:
            self._on_unreachable()
            raise DestinationDownError(str(error)) from error
        except RemoteResponseError as error:
            message = redact_key(str(error), key or (query or {}).get("prefix", ""))
            reason = f"{self._rule.destination!r} refused {operation}: {message}"
            if error.is_transient or 300 <= error.status < 400 or error.code in _DOWN_CODES:
                raise DestinationDownError(reason) from error
            raise ReplicaRejectedError(reason, error) from error

    async def put_document(
        self,
        operation: str,
        key: str,
        query: Mapping[str, str],
        body: bytes,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        await self.send(operation, "PUT", key, query, headers={**content_md5(body), **(headers or {})}, body=body)

    def parse(self, operation: str, response: RemoteResponse, read: Callable[[bytes], _Parsed]) -> _Parsed:
        """Parse a response body with `read`. Raise `DestinationDownError` if it is malformed."""
        try:
            return read(response.body)
        except MalformedResponse:
            raise self.invalid_response_error(operation) from None

    def invalid_response_error(self, operation: str) -> DestinationDownError:
        """Return the error for a response that lacks what S3 puts in it."""
        return DestinationDownError(f"{self._endpoint.url} does not answer {operation} as S3 does. Check the URL.")


async def _with_retries(request: Callable[[], Awaitable[RemoteResponse]]) -> RemoteResponse:
    attempt, began = 1, time.monotonic()
    earlier: Exception | None = None
    while True:
        try:
            return await request()
        except (RemoteUnreachable, RemoteResponseError) as error:
            if earlier and isinstance(error, RemoteResponseError) and error.code == "NoSuchUpload":
                raise earlier from None  # That attempt may have completed the upload, so this is no rejection.
            is_late = attempt > 1 and time.monotonic() - began > RETRY_SECONDS
            if not error.is_transient or attempt == MAX_ATTEMPTS or is_late:
                raise
            earlier = error
        except DomainError:
            if earlier:  # The source failed, but that attempt may have written the replica.
                raise earlier from None
            raise
        await asyncio.sleep(BACKOFF.delay_seconds(attempt, random.random()))  # noqa: S311 - only jitter
        attempt += 1
