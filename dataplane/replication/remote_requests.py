"""Requests to one bucket at a remote. Their failures become replication errors, which do not name the object."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, TypeVar

from anvil.s3.errors import MalformedResponse
from anvil.s3.protocol import content_md5
from dataplane.replication.attempt import DestinationDownError, ReplicationError, redact_key
from dataplane.replication.rules import ReplicationRule
from dataplane.transport.remote_s3 import (
    BodyStream,
    RemoteEndpoint,
    RemoteResponse,
    RemoteResponseError,
    RemoteS3Client,
    RemoteUnreachable,
)

_Parsed = TypeVar("_Parsed")

VERSION_ID: Final = "x-amz-version-id"
_DOWN_CODES: Final = frozenset(
    (
        "AuthorizationHeaderMalformed",
        "InternalError",
        "InvalidAccessKeyId",
        "NoSuchBucket",
        "RequestTimeTooSkewed",
        "RequestTimeout",
        "SignatureDoesNotMatch",
        "SlowDown",
    )
)


class ReplicaRejectedError(ReplicationError):
    """The remote refused a request because of this version or its attributes."""

    def __init__(self, reason: str, refusal: RemoteResponseError) -> None:
        super().__init__(reason)
        self.status = refusal.status
        self.code = refusal.code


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
        body: bytes | BodyStream = b"",
        size: int | None = None,
    ) -> RemoteResponse:
        """Send the S3 `operation` for a key, or for the bucket if `key` is empty.

        Raise `ReplicaRejectedError`, or `DestinationDownError` if any other request would fail too.
        """
        path = f"/{self._rule.bucket}/{key}" if key else f"/{self._rule.bucket}"
        try:
            return await self._stores.request(
                self._endpoint, method, path, query, headers=headers, body=body, size=size
            )
        except RemoteUnreachable as error:
            self._on_unreachable()
            raise DestinationDownError(str(error)) from error
        except RemoteResponseError as error:
            message = redact_key(str(error), key or (query or {}).get("prefix", ""))
            reason = f"{self._rule.destination!r} refused {operation}: {message}"
            is_busy = error.status in (408, 429) or (error.status >= 500 and error.status != 501)
            if is_busy or 300 <= error.status < 400 or error.code in _DOWN_CODES:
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
