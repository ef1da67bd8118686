"""The console's S3 client for one bucket and one identity.

All requests pass through the S3 gateway, so its authorization, limits and logging apply.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from anvil.s3 import protocol
from anvil.s3.backoff import Backoff
from anvil.s3.bucket_requests import BucketResponse
from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import ObjectPage, VersionPage
from control.object_access.file_names import is_addressable
from control.object_access.signing import SigningKey, object_path, presign
from control.store_access import StoreAccess, StoreRequest, StoreResponse

SIGNED_ORIGIN = "x-anvil-origin"
"""The presigned URL parameter naming the origin that may read the response. See `s3gateway/cors.py`."""
DELIMITER = "/"
_THROTTLED_RETRIES = 8
_INTERNAL_HOST = "127.0.0.1"
_INTERNAL_EXPIRES_SECONDS = 60


_HEAD_ERROR_MESSAGES = {403: "Access Denied", 404: "There is no such object."}
"""The error messages for HEAD responses, which have no body, by status code."""


class GatewayError(Exception):
    """An error response from the gateway, with its S3 error code and message."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(
            message or code or _HEAD_ERROR_MESSAGES.get(status, f"The store answered with status {status}.")
        )
        self.status = status
        self.code = code


class DamagedObjectError(GatewayError):
    """The stored content of an object cannot be read."""


def require_addressable(key: str) -> None:
    if not is_addressable(key):
        message = f"A browser cannot transfer {key}, because its path has a name “.” or “..”. Rename that first."
        raise GatewayError(400, "", message)


@dataclass(frozen=True, slots=True)
class BucketClient:
    bucket: str
    signing_key: SigningKey
    access: StoreAccess
    client_host: str = ""

    def list_folder(self, prefix: str, *, token: str = "", limit: int) -> ObjectPage:
        """List one page of folders and objects under `prefix` in byte order, continuing from `token`."""
        return self.list_objects(protocol.objects_query(prefix or None, delimiter=DELIMITER, limit=limit, token=token))

    def list_deleted(self, prefix: str, *, after: tuple[str, str], limit: int) -> VersionPage:
        """List the current delete markers among the next `limit` versions.

        All of the page's folders (common prefixes) are returned, whether or not they contain deleted objects.
        """
        query = protocol.versions_query(prefix or None, delimiter=DELIMITER, limit=limit, after=after)
        page = self.list_versions(query)
        markers = tuple(version for version in page.versions if version.is_marker and version.is_latest)
        return page._replace(versions=markers)

    def list_objects(self, query: Mapping[str, str]) -> ObjectPage:
        return protocol.read_objects(self.request("GET", query=list(query.items())).body)

    def list_versions(self, query: Mapping[str, str]) -> VersionPage:
        return protocol.read_versions(self.request("GET", query=list(query.items())).body)

    def request(
        self,
        method: str,
        key: str = "",
        *,
        query: Sequence[tuple[str, str]] = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> StoreResponse:
        """Sign and send an S3 request, and return the response.

        Raises `GatewayError` for an error response and `StoreTimeout` on timeout.
        """
        sent = {**(headers or {}), "host": _INTERNAL_HOST}
        if "x-amz-copy-source" in sent:
            sent |= protocol.ACCEPT_LATE_ERRORS
        target = self._sign(method, key, sent, query, _INTERNAL_EXPIRES_SECONDS)
        if method in ("PUT", "POST"):
            sent["content-length"] = str(len(body))
        reply = self.access.send(StoreRequest(method, target, sent, body, self.client_host))
        if reply.status >= 300 or (method != "GET" and protocol.is_error_document(reply.body)):
            error = protocol.read_error(reply.status, reply.body)
            error_type = DamagedObjectError if "x-anvil-damaged" in reply.headers else GatewayError
            raise error_type(error.status, error.code, error.message)
        return reply

    def send(
        self,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> BucketResponse:
        """Implement `BucketRequests`. Bulk work uses it, so a request that the tenant's limits reject is retried."""
        retries = 0
        while True:
            try:
                reply = self.request(method, key, query=list(query.items()), headers=headers, body=body)
                return BucketResponse(reply.headers, reply.body)
            except GatewayError as error:
                if error.status != 503 or error.code not in ("SlowDown", "") or retries == _THROTTLED_RETRIES:
                    raise S3ResponseError(error.status, error.code, str(error)) from None
            time.sleep(Backoff(first_seconds=0.05, factor=2.0, max_seconds=2.0).delay_seconds(retries + 1))
            retries += 1

    def url(
        self,
        endpoint: str,
        method: str,
        key: str = "",
        *,
        query: Sequence[tuple[str, str]] = (),
        origin: str = "",
        expires_seconds: int,
    ) -> str:
        """Return a presigned URL for a browser. Only the `host` header is signed, because the browser controls the
        others.

        `endpoint` is the URL of the S3 port. `origin` is the origin of the page whose scripts may read the response.
        """
        if origin:
            require_addressable(key)
        host = endpoint.partition("://")[2]
        params = [*query, (SIGNED_ORIGIN, origin)] if origin else query
        return endpoint + self._sign(method, key, {"host": host}, params, expires_seconds)

    def _sign(
        self, method: str, key: str, headers: Mapping[str, str], query: Sequence[tuple[str, str]], seconds: int
    ) -> str:
        path = object_path(self.bucket, key)
        return presign(
            self.signing_key,
            method,
            path,
            headers=headers,
            query=query,
            expires_seconds=seconds,
            now_seconds=time.time(),
        )
