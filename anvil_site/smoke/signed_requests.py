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
from anvil_site.smoke.runner import CheckFailed

_SECONDS: Final = 20.0
_STREAMED: Final = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
_EMPTY: Final = hashlib.sha256(b"").hexdigest()


def ask_vectors(caller: Endpoint, operation: str, parameters: Mapping[str, object]) -> Any:
    """Call an S3 Vectors operation and return its JSON response. Raises `CheckFailed` on an error response."""
    body = json.dumps(parameters).encode()
    headers = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest(), "content-type": "application/json"}
    signed = _signed(caller, "POST", f"/{operation}", headers, "s3vectors")
    status, text = _send(caller, "POST", f"/{operation}", signed, body)
    if status >= 300:
        raise CheckFailed(f"{operation} was answered with {status}: {text.decode(errors='replace')[:200]}")
    return json.loads(text or b"{}")


def put_in_signed_chunks(caller: Endpoint, bucket: str, key: str, chunks: Sequence[bytes]) -> None:
    """Upload an object in chunks with chained signatures, as the SDKs do for streams. Raises `CheckFailed`."""
    size = sum(map(len, chunks))
    path = encoded_path(f"/{bucket}/{key}")
    headers = {
        "x-amz-content-sha256": _STREAMED,
        "x-amz-decoded-content-length": str(size),
        "content-encoding": "aws-chunked",
    }
    signed = _signed(caller, "PUT", path, headers, SERVICE)
    body = b"".join(_framed(caller, signed, chunks))
    status, text = _send(caller, "PUT", path, signed, body)
    if status != 200:
        raise CheckFailed(f"an upload in signed chunks was answered with {status}: {text.decode(errors='replace')}")


def _framed(caller: Endpoint, signed: Mapping[str, str], chunks: Sequence[bytes]) -> Iterator[bytes]:
    moment = signed["x-amz-date"]
    assert caller.credential is not None
    key = signing_key(caller.credential.secret_key, moment[:8], caller.region)
    scope = f"{moment[:8]}/{caller.region}/{SERVICE}/{TERMINATOR}"
    before = signed["authorization"].rpartition("Signature=")[2]
    for chunk in (*chunks, b""):
        lines = ("AWS4-HMAC-SHA256-PAYLOAD", moment, scope, before, _EMPTY, hashlib.sha256(chunk).hexdigest())
        before = hmac.digest(key, "\n".join(lines).encode(), "sha256").hex()
        yield b"%x;chunk-signature=%s\r\n%s\r\n" % (len(chunk), before.encode(), chunk)


def _signed(caller: Endpoint, method: str, path: str, headers: Mapping[str, str], service: str) -> dict[str, str]:
    assert caller.credential is not None
    return signed_headers(
        caller.credential,
        caller.region,
        method=method,
        path=path,
        query="",
        headers={"host": urlsplit(caller.url).netloc, **headers},
        now=datetime.now(UTC),
        service=service,
    )


def _send(caller: Endpoint, method: str, path: str, headers: Mapping[str, str], body: bytes) -> tuple[int, bytes]:
    address = urlsplit(caller.url)
    kind = http.client.HTTPSConnection if address.scheme == "https" else http.client.HTTPConnection
    connection = kind(address.netloc, timeout=_SECONDS)
    try:
        connection.request(method, path, body=body, headers=dict(headers))
        reply = connection.getresponse()
        return reply.status, reply.read()
    finally:
        connection.close()
