"""The interface through which logic that the `anvil` command and the console share sends requests to a bucket."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Protocol


class BucketResponse(NamedTuple):
    headers: Mapping[str, str]
    """The headers by lowercase name."""
    body: bytes


class BucketRequests(Protocol):
    @property
    def bucket(self) -> str: ...

    def send(
        self,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> BucketResponse:
        """Send a request for an object, or for the bucket if `key` is empty. Raises `S3ResponseError`."""
