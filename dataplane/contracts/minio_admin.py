"""The requests, responses and errors of MinIO's admin API, as the gateway and the control plane exchange them."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from dataplane.contracts.minio_differences import refusal_of_route
from dataplane.contracts.principals import Credential


@dataclass(frozen=True, slots=True)
class MinioAdminRequest:
    """A request whose signature has been verified."""

    method: str
    route: str
    """The path after `/minio/admin/v3/`."""
    query: Sequence[tuple[str, str]]
    body: bytes = field(repr=False)
    credential: Credential
    values: Callable[[str], Any]
    """A function that returns the request's value for a policy condition key."""
    now_seconds: float
    request_id: str
    host: str
    is_anvil_client: bool
    """Whether the client, such as `anvil import`, accepts PBKDF2 and additional fields in the response."""


class MinioAdminResponse(NamedTuple):
    status: int
    body: bytes


class MinioMonitoring(Protocol):
    """The routes that describe the whole cluster. The methods raise `MinioAdminError` or a `DomainError`."""

    @property
    def has_public_metrics(self) -> bool: ...

    def has_route(self, method: str, route: str) -> bool: ...

    async def metrics(self, path: str, request: MinioAdminRequest | None) -> bytes:
        """Render the metrics at a path below `/minio/`. `request` is None if they are public."""

    def authorize(self, request: MinioAdminRequest) -> None: ...

    async def respond(self, request: MinioAdminRequest) -> bytes | AsyncGenerator[bytes]:
        """Authorize a call and return its body. A stream first yields an empty piece, unless it fails to start."""


class MinioAdminError(Exception):
    """An error with one of MinIO's codes, which clients compare."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.code = code


def unsupported_route(method: str, route: str) -> MinioAdminError:
    """Build the error for a route that Anvil does not have. It names the equivalent, if there is one."""
    if (difference := refusal_of_route(route)) is not None:
        return MinioAdminError(501, "NotImplemented", difference.message)
    supported = "It supports users, groups, policies, service accounts, bucket quotas, tiers and monitoring."
    return MinioAdminError(501, "NotImplemented", f"Anvil does not support {method} {route}. {supported}")
