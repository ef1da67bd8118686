"""Creates presigned URLs for console users. Paths are signed exactly as they are sent."""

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
    """Return the path with a presigned query string.

    `path` must already be percent-encoded. `headers` holds the headers to sign by lowercase name, including `host`; the
    request must send them unchanged.
    """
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
