"""The interface through which the console sends S3 requests to its own node."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True)
class StoreRequest:
    method: str
    target: str
    """The path and query string, exactly as signed."""
    headers: Mapping[str, str]
    """The request headers by lowercase name, including `host`."""
    body: bytes = b""
    client_host: str = ""
    """The user's IP address, which bucket policy conditions can test."""


@dataclass(frozen=True, slots=True)
class StoreResponse:
    status: int
    headers: Mapping[str, str] = field(default_factory=dict)
    """The response headers by lowercase name."""
    body: bytes = b""


@dataclass(frozen=True, slots=True)
class StoreAccess:
    region: str
    """The node's region, used for signing requests."""
    public_url: str
    """The URL of the S3 port for browsers (PUBLIC_API_ADDR). If empty, the console's host name is used."""
    port: int
    """The port that the S3 listener is bound to."""
    send: Callable[[StoreRequest], StoreResponse]
    """A function that sends a request and blocks for the response. It raises `StoreTimeout` on timeout."""
    credentials_file: Path | None = None
    """The file of initial credentials for local shells, which exists only if the node generated them."""


def browser_endpoint(console_host: str, access: StoreAccess) -> str:
    """Return the S3 URL for a browser: PUBLIC_API_ADDR if set, otherwise the S3 port on `console_host`."""
    if access.public_url:
        return access.public_url
    host = urlsplit(f"//{console_host}").hostname or "127.0.0.1"
    return f"http://{f'[{host}]' if ':' in host else host}:{access.port}"


class StoreTimeout(Exception):
    """The gateway did not send a complete response in time."""
