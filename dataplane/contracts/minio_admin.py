"""The requests, responses and errors of MinIO's admin API, as the gateway and the control plane exchange them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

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


class MinioAdminError(Exception):
    """An error with one of MinIO's codes, which clients compare."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.code = code
