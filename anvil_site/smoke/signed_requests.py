"""Sends S3 Vectors requests and uploads with signed chunks, which only the smoke checks need."""

from __future__ import annotations

import hashlib
import hmac
import http.client
import json
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import urlsplit

from anvil.s3.endpoints import Endpoint
from anvil.s3.request_signing import encoded_path, signed_headers
from anvil.s3.signature import SERVICE, TERMINATOR, signing_key
from anvil_site.smoke.runner import SmokeCheckFailed

_TIMEOUT_SECONDS: Final = 20.0
_STREAMED: Final = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
_EMPTY: Final = hashlib.sha256(b"").hexdigest()


def call_vectors_api(endpoint: Endpoint, operation: str, parameters: Mapping[str, object]) -> Any:
    """Call an S3 Vectors operation and return its JSON response. Raises `SmokeCheckFailed` on an error response."""
    body = json.dumps(parameters).encode()
    headers = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), "content-type": "application/json"}
    signed = _signed(endpoint, "POST", f"/{operation}", headers, "s3vectors")
    status, text = _send(endpoint, "POST", f"/{operation}", signed, body)
    if status >= 300:
        raise SmokeCheckFailed(f"{operation} was answered with {status}: {text.decode(errors='replace')[:200]}")
    return json.loads(text or b"{}")


def put_in_signed_chunks(endpoint: Endpoint, bucket: str, key: str, chunks: Sequence[bytes]) -> None:
    """Upload an object in chunks with chained signatures, as the SDKs do for streams. Raises `SmokeCheckFailed`."""
    size = sum(map(len, chunks))
    path = encoded_path(f"/{bucket}/{key}")
    headers = {
        "x-amz-content-sha256": _STREAMED,
        "x-amz-decoded-content-length": str(size),
        "content-encoding": "aws-chunked",
    }
    signed = _signed(endpoint, "PUT", path, headers, SERVICE)
    body = b"".join(_signed_chunks(endpoint, signed, chunks))
    status, text = _send(endpoint, "PUT", path, signed, body)
    if status != 200:
        raise SmokeCheckFailed(
            f"an upload in signed chunks was answered with {status}: {text.decode(errors='replace')}"
        )


def _signed_chunks(endpoint: Endpoint, signed: Mapping[str, str], chunks: Sequence[bytes]) -> Iterator[bytes]:
    timestamp = signed["x-amz-date"]
    assert endpoint.credential is not None
    key = signing_key(endpoint.credential.secret_key, timestamp[:8], endpoint.region)
    scope = f"{timestamp[:8]}/{endpoint.region}/{SERVICE}/{TERMINATOR}"
    signature = signed["authorization"].rpartition("Signature=")[2]
    for chunk in (*chunks, b""):
        lines = ("AWS4-HMAC-SHA256-PAYLOAD", timestamp, scope, signature, _EMPTY, hashlib.sha256(chunk).hexdigest())
        signature = hmac.digest(key, "\n".join(lines).encode(), "sha256").hex()
        yield b"%x;chunk-signature=%s\r\n%s\r\n" % (len(chunk), signature.encode(), chunk)


def _signed(endpoint: Endpoint, method: str, path: str, headers: Mapping[str, str], service: str) -> dict[str, str]:
    assert endpoint.credential is not None
    return signed_headers(
        endpoint.credential,
        endpoint.region,
        method=method,
        path=path,
        query="",
        headers={"host": urlsplit(endpoint.url).netloc, **headers},
        now=datetime.now(UTC),
        service=service,
    )


def _send(endpoint: Endpoint, method: str, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, bytes]:
    address = urlsplit(endpoint.url)
    kind = http.client.HTTPSConnection if address.scheme == "https" else http.client.HTTPConnection
    connection = kind(address.netloc, timeout=_TIMEOUT_SECONDS)
    try:
        connection.request(method, path, body=body, headers=dict(headers))
        reply = connection.getresponse()
        return reply.status, reply.read()
    finally:
        connection.close()
