"""Presigned URLs for the browsers of console users. Pure. Paths are signed as they are sent."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from anvil.s3.request_signing import Credential, encoded_path, presigned_query


@dataclass(frozen=True, slots=True)
class SigningKey:
    """A temporary credential."""

    access_key: str
    secret_key: str = field(repr=False)
    token: str = field(repr=False)
    region: str


def object_path(bucket: str, key: str = "") -> str:
    return f"/{bucket}/{encoded_path(key)}" if key else f"/{bucket}"


def presign(
    signing_key: SigningKey,
    method: str,
    path: str,
    *,
    headers: Mapping[str, str],
    query: Sequence[tuple[str, str]] = (),
    expires_seconds: int,
    now_seconds: float,
) -> str:
    """Path and query with the signature. `headers`: those that must be sent exactly so, by lower-case name, `host`
    among them; `path` is percent-encoded already."""
    written = presigned_query(
        Credential(signing_key.access_key, signing_key.secret_key, signing_key.token),
        signing_key.region,
        method=method,
        path=path,
        headers=headers,
        query=query,
        expires_seconds=expires_seconds,
        now=datetime.fromtimestamp(now_seconds, UTC),
    )
    return f"{path}?{written}"
