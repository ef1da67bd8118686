"""Signs requests with AWS Signature Version 4, in headers or as a presigned URL.

Source: "Authenticating Requests (AWS Signature Version 4)", AWS S3 API reference.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import quote

from anvil.s3.signature import ALGORITHM, SERVICE, TERMINATOR, signing_key, string_to_sign

UNSIGNED_PAYLOAD: Final = "UNSIGNED-PAYLOAD"
_UNRESERVED: Final = "-._~"
_IS_PLAIN: Final = re.compile(r"[A-Za-z0-9/._~-]*").fullmatch


class Credential(NamedTuple):
    access_key: str
    secret_key: str
    session_token: str = ""

    def __repr__(self) -> str:
        return f"Credential(access_key={self.access_key!r})"


def encoded_path(text: str) -> str:
    """Percent-encode a path as S3 signs it."""
    return text if _IS_PLAIN(text) else quote(text, safe="/" + _UNRESERVED)


def encoded_query(query: Iterable[tuple[str, str]]) -> str:
    pairs = sorted((_encoded(name), _encoded(value)) for name, value in query)
    return "&".join(f"{name}={value}" for name, value in pairs)


def signed_headers(
    credential: Credential,
    region: str,
    *,
    method: str,
    path: str,
    query: str,
    headers: Mapping[str, str],
    now: datetime,
    service: str = SERVICE,
) -> dict[str, str]:
    """Return `headers` with the signature's headers added. Their names must be in lower case and include `host` and
    `x-amz-content-sha256`. `path` and `query` are already encoded, and `now` is in UTC."""
    timestamp = now.strftime("%Y%m%dT%H%M%SZ")
    signed = {**headers, "x-amz-date": timestamp}
    if credential.session_token:
        signed["x-amz-security-token"] = credential.session_token
    names, lines = _canonical(signed)
    canonical = f"{method}\n{path}\n{query}\n{lines}\n{names}\n{signed['x-amz-content-sha256']}"
    scope = _scope(timestamp, region, service)
    signature = _signature(credential.secret_key, region, timestamp, scope, canonical, service)
    claim = f"Credential={credential.access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
    return {**signed, "authorization": f"{ALGORITHM} {claim}"}


def presigned_query(
    credential: Credential,
    region: str,
    *,
    method: str,
    path: str,
    headers: Mapping[str, str],
    query: Iterable[tuple[str, str]] = (),
    expires_seconds: int,
    now: datetime,
) -> str:
    """Return the query of a URL that is valid for `expires_seconds`. The request must carry exactly these `headers`,
    which have lower-case names and include `host`. `path` is already encoded, and `now` is in UTC."""
    timestamp = now.strftime("%Y%m%dT%H%M%SZ")
    scope = _scope(timestamp, region)
    names, lines = _canonical(headers)
    parameters = [
        *query,
        ("X-Amz-Algorithm", ALGORITHM),
        ("X-Amz-Credential", f"{credential.access_key}/{scope}"),
        ("X-Amz-Date", timestamp),
        ("X-Amz-Expires", str(expires_seconds)),
        ("X-Amz-SignedHeaders", names),
    ]
    if credential.session_token:
        parameters.append(("X-Amz-Security-Token", credential.session_token))
    query_string = encoded_query(parameters)
    canonical = f"{method}\n{path}\n{query_string}\n{lines}\n{names}\n{UNSIGNED_PAYLOAD}"
    return f"{query_string}&X-Amz-Signature={_signature(credential.secret_key, region, timestamp, scope, canonical)}"


def _scope(timestamp: str, region: str, service: str = SERVICE) -> str:
    return f"{timestamp[:8]}/{region}/{service}/{TERMINATOR}"


def _canonical(headers: Mapping[str, str]) -> tuple[str, str]:
    """Return the signed header names and the canonical header lines."""
    names = sorted(headers)
    return ";".join(names), "".join([f"{name}:{_trimmed(headers[name])}\n" for name in names])


def _signature(  # noqa: PLR0917
    secret_key: str, region: str, timestamp: str, scope: str, canonical: str, service: str = SERVICE
) -> str:
    signer = _signer(secret_key, timestamp[:8], region, service).copy()
    signer.update(string_to_sign(timestamp, scope, canonical.encode()))
    return signer.hexdigest()


@lru_cache(maxsize=16)
def _signer(secret_key: str, day: str, region: str, service: str) -> hmac.HMAC:
    """Return a cached HMAC for the signing key. Callers copy it, which is thread-safe and cheaper than a new HMAC."""
    return hmac.new(signing_key(secret_key, day, region, service), digestmod="sha256")


def _encoded(text: str) -> str:
    return quote(text, safe=_UNRESERVED)


def _trimmed(value: str) -> str:
    """Collapse runs of whitespace. This works on bytes, because Unicode has more whitespace characters than HTTP."""
    if " " not in value and value.isprintable():
        return value
    return b" ".join(value.encode().split()).decode()
