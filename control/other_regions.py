"""The interface through which the console, the REST API and commands have another region do their work."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from typing import Any, Protocol

from dataplane.errors import Unavailable


class RegionUnavailable(Unavailable):
    """Another region has not carried out a call, or has not said so."""

    def __init__(self, region: str, problem: str, *, may_have_run: bool = False) -> None:
        super().__init__(f"The region {region!r} {problem}")
        self.region = region
        self.may_have_run = may_have_run


class OtherRegions(Protocol):
    def __bool__(self) -> bool:
        """Return whether another region has a node."""

    def endpoint_for_clients(self, region: str) -> str:
        """Return the URL that S3 clients need for a region, or "" if this node forwards their requests."""

    def call(self, region: str, request: Mapping[str, Any], body: bytes = b"") -> AsyncGenerator[Any]:
        """Yield the documents and bytes of the region's answer. Raises `RegionUnavailable`."""

    async def aclose(self) -> None: ...
