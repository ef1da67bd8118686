"""Resolves the endpoint and credentials from arguments or from the variables that `credentials.env` sets."""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

_ENDPOINT, _ID, _SECRET = "AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
_SESSION = "AWS_SESSION_TOKEN"
_PORTS = {"http": 80, "https": 443}


@dataclass(frozen=True, slots=True)
class ConnectionConfig:
    """An endpoint with either an access token or a credential.

    `target` is the host and port in gRPC's notation. A temporary credential includes its session token.
    """

    target: str
    tls: bool
    client_id: str = ""
    client_secret: str = field(default="", repr=False)
    session_token: str = field(default="", repr=False)
    token: str = field(default="", repr=False)


def resolve_config(
    endpoint: str | None,
    client_id: str | None,
    client_secret: str | None,
    *,
    session_token: str | None = None,
    token: str | None = None,
    environ: Mapping[str, str],
) -> ConnectionConfig:
    """Return the endpoint and credentials to use. Raises `ValueError` if they are missing or invalid.

    Credentials from the environment are only sent to the environment's endpoint, because they may belong to AWS.
    """
    if endpoint is None:
        from_environment = not (token or client_id or client_secret)
        needed = (_ENDPOINT, _ID, _SECRET) if from_environment else (_ENDPOINT,)
        if missing := [name for name in needed if not environ.get(name)]:
            raise ValueError(
                f"no endpoint was given, and {', '.join(missing)} not set; for a node on this machine: "
                "set -a; . ./anvil-data/credentials.env; set +a"
            )
        endpoint = environ[_ENDPOINT]
        if from_environment:
            client_id, client_secret, session_token = environ[_ID], environ[_SECRET], environ.get(_SESSION)
    target, tls = _target(endpoint)
    if token:
        if client_id or client_secret:
            raise ValueError("give either a token or client_id and client_secret")
        return ConnectionConfig(target, tls, token=token)
    if not client_id or not client_secret:
        raise ValueError("client_id and client_secret are needed with an endpoint: an app's, or its S3 keys")
    return ConnectionConfig(target, tls, client_id, client_secret, session_token or "")


def trusted_certificates(ca_file: Path | None, environ: Mapping[str, str]) -> bytes | None:
    """Return the authorities to trust for HTTPS, or None for gRPC's own choice.

    Without `ca_file` they are those of the system and of AWS_CA_BUNDLE, which the S3 clients of the same user read.
    """
    if ca_file:
        return ca_file.read_bytes()
    system = environ.get("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH") or ssl.get_default_verify_paths().cafile
    files = [Path(system)] if system and Path(system).is_file() else []
    if bundle := environ.get("AWS_CA_BUNDLE"):
        files += sorted(Path(bundle).glob("*.[0-9]")) if Path(bundle).is_dir() else [Path(bundle)]
    try:
        return b"\n".join(file.read_bytes() for file in files) or None
    except OSError as error:
        raise ValueError(
            f"the CA bundle {error.filename} cannot be read ({error.strerror}): check AWS_CA_BUNDLE"
        ) from error


def _target(endpoint: str) -> tuple[str, bool]:
    parts = urlsplit(endpoint)
    if parts.scheme not in _PORTS or not parts.hostname:
        raise ValueError(f"endpoint = {endpoint!r}: write http://HOST:PORT or https://HOST")
    if parts.path.strip("/") or parts.query or parts.username is not None:
        raise ValueError(f"the endpoint has more than scheme, host and port: write {parts.scheme}://{parts.hostname}")
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    return f"{host}:{parts.port or _PORTS[parts.scheme]}", parts.scheme == "https"
