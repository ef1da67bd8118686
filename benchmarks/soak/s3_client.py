"""A minimal S3 client with one keep-alive connection and botocore's signer. It is not thread-safe."""

from __future__ import annotations

import hashlib
import http.client
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

Bytes = bytes | memoryview

TIMEOUT_SECONDS = 60
IDLE_SECONDS = 4.0
"""The client reconnects after this much idle time, because the server may be about to close the connection."""
UNSIGNED_ABOVE_BYTES = 64 << 10
"""Larger bodies are unsigned, because hashing them would cost the client more than sending them."""
_SAFE = "-._~"


@dataclass(frozen=True, slots=True)
class Endpoint:
    host: str
    """The address as `host:port`."""
    region: str
    access_key: str
    secret_key: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class SoakResponse:
    status: int
    headers: Mapping[str, str]
    """The header names are in lower case."""
    body: bytes


class _Signer(S3SigV4Auth):
    declared = ""

    def payload(self, request: AWSRequest) -> str:
        return self.declared


class S3Client:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._signer = _Signer(Credentials(endpoint.access_key, endpoint.secret_key), "s3", endpoint.region)
        self._connection = http.client.HTTPConnection(endpoint.host, timeout=TIMEOUT_SECONDS)
        self._used_at = time.monotonic()

    def call(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: Bytes = b"",
    ) -> SoakResponse:
        """Send a request to an unencoded "/bucket/key" path. Raises `OSError` or `http.client.HTTPException`."""
        if time.monotonic() - self._used_at > IDLE_SECONDS:
            self._connection.close()
        try:
            self._send_head(method, path, query or {}, headers or {}, body)
            if body:
                self._connection.send(body)
            response = self._connection.getresponse()
            lines = {name.lower(): value for name, value in response.getheaders()}
            answer = SoakResponse(response.status, lines, response.read())
            self._used_at = time.monotonic()
            return answer
        except BaseException:
            self._connection.close()
            raise

    def break_off(self, method: str, path: str, body: Bytes) -> None:
        """Send half of the body and then disconnect."""
        try:
            self._send_head(method, path, {}, {}, body)
            self._connection.send(body[: len(body) // 2])
        finally:
            self._connection.close()

    def close(self) -> None:
        self._connection.close()

    def _send_head(
        self, method: str, path: str, query: Mapping[str, str], headers: Mapping[str, str], body: Bytes
    ) -> None:
        endpoint = self._endpoint
        small = len(body) <= UNSIGNED_ABOVE_BYTES
        self._signer.declared = hashlib.sha256(body).hexdigest() if small else "UNSIGNED-PAYLOAD"
        target = quote(path, safe=_SAFE + "/")
        request = AWSRequest(method, f"http://{endpoint.host}{target}", dict(headers), b"", dict(query))
        request.headers["x-amz-content-sha256"] = self._signer.declared
        self._signer.add_auth(request)
        if query:
            target += "?" + "&".join(f"{quote(n, safe=_SAFE)}={quote(v, safe=_SAFE)}" for n, v in sorted(query.items()))
        self._connection.putrequest(method, target, skip_host=True, skip_accept_encoding=True)
        self._connection.putheader("Host", endpoint.host)
        for name, value in request.headers.items():
            self._connection.putheader(name, value)
        if body or method in {"PUT", "POST"}:
            self._connection.putheader("Content-Length", str(len(body)))
        self._connection.endheaders()
