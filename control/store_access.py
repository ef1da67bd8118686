"""The interface through which the console sends S3 requests to its own node."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True)
class UserTls:
    """How a user's HTTPS request reached the console."""

    version: str
    """The TLS version of the connection to the node, or "" if TLS ended at a trusted proxy."""
    forwarded: bool
    """Whether the request has the headers of a proxy."""


user_tls: ContextVar[UserTls | None] = ContextVar("user_tls", default=None)
"""The TLS of the current console request, or None. Policies apply it to the S3 requests made on the user's behalf."""
forwarded_endpoint: ContextVar[str] = ContextVar("forwarded_endpoint", default="")
"""The S3 URL for the user of a request that another region has forwarded, or ""."""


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
    scheme: str = "http"
    """The scheme of the S3 listener."""
    find_problem: Callable[[str, bytes, Collection[str]], str] | None = None
    """A function that says why the gateway would refuse a bucket's `lifecycle` or `object-lock` document, if it would.

    Its last argument holds the names of the tiers.
    """


def browser_endpoint(console_host: str, access: StoreAccess) -> str:
    """Return the S3 URL for a browser: PUBLIC_API_ADDR if set, otherwise the S3 port on `console_host`."""
    if url := forwarded_endpoint.get() or access.public_url:
        return url
    host = urlsplit(f"//{console_host}").hostname or "127.0.0.1"
    return f"{access.scheme}://{f'[{host}]' if ':' in host else host}:{access.port}"


class StoreTimeout(Exception):
    """The gateway did not send a complete response in time."""


class StoreResponseAborted(StoreTimeout):
    """The gateway began a response but could not finish it."""
