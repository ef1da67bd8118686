"""Sends calls to the S3 port of other regions, in the encrypted messages that standbys use too."""

from __future__ import annotations

import secrets
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import aclosing
from typing import Any, Final

import aiohttp

from control.other_regions import RegionUnavailable
from dataplane.contracts.paused_regions import PAUSED
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing
from dataplane.standby.channel import Frame, MessageReader, MessageWriter
from s3gateway.regions.forwarded_requests import RegionKeys, WrappedRequest
from s3gateway.regions.links import SILENT, NoLinkError, RegionLink, RegionLinks
from s3gateway.regions.relay import RemoteResponse
from s3gateway.settings import GatewaySettings

PATH: Final = "/_anvil/management"
REQUEST: Final = b"anvil/v1/management-request"
_POST: Final = WrappedRequest("POST", PATH.encode(), {})


class RegionCallClient:
    """Implements `OtherRegions`. It opens no connection before the first call."""

    def __init__(
        self,
        settings: GatewaySettings,
        server_keys: tuple[str, dict[str, bytes]],
        forwards_to: Callable[[str], bool] = lambda _: False,
    ) -> None:
        """`forwards_to` says whether this node forwards S3 requests to a region."""
        self._settings = settings
        self._server_keys = server_keys
        self._forwards_to = forwards_to
        self._links: RegionLinks | None = None

    def __bool__(self) -> bool:
        return bool(self._settings.region_endpoints)

    def endpoint_for_clients(self, region: str) -> str:
        return "" if self._forwards_to(region) else next(iter(self._settings.region_endpoints.get(region, ())), "")

    async def aclose(self) -> None:
        if self._links is not None:
            await self._links.close()

    async def call(self, region: str, request: Mapping[str, Any], body: bytes = b"") -> AsyncGenerator[Frame]:
        if region in self._settings.paused_regions:
            raise RegionUnavailable(region, f"was not asked. {PAUSED}")
        if region in self._settings.outdated_regions:
            raise RegionUnavailable(
                region,
                "has nodes of version 0.4, so other regions cannot manage its buckets. Upgrade them, or use the "
                "console, REST API or commands of that region.",
            )
        writer = MessageWriter(envelope := Envelope(KeyRing(*self._server_keys)), REQUEST)
        head = {**request, "region": region, "time": time.time(), "id": secrets.token_hex(16)}
        message = writer.begin() + writer.write(head) + writer.write(body) + writer.end()
        try:
            async with aclosing(await self._send(region, message)) as response:
                _check_status(region, response.head.status)
                pieces: AsyncIterator[bytes] = response
                async for frame in MessageReader(envelope, writer.response_binding, pieces).frames():
                    if isinstance(frame, dict) and "refusal" in frame:
                        raise RegionUnavailable(region, frame["refusal"], may_have_run=frame["may_have_run"])
                    yield frame
        except NoLinkError as error:
            raise RegionUnavailable(region, f"is unreachable: {error.why}. Try again later.") from None
        except (aiohttp.ClientError, TimeoutError, DecryptionError, EncryptionKeyMissing) as error:
            why = SILENT if isinstance(error, TimeoutError) else "its answer broke off"
            raise RegionUnavailable(region, f"is unreachable: {why}. Try again later.", may_have_run=True) from None

    async def _send(self, region: str, message: bytes) -> RemoteResponse:
        async def attempt(link: RegionLink) -> RemoteResponse:
            return RemoteResponse(link, await link.request(_POST, message))

        if self._links is None:
            self._links = RegionLinks(self._settings, RegionKeys(*self._server_keys))
        return await self._links.send(region, attempt, needs_tls=False)  # The message is encrypted already.


def _check_status(region: str, status: int) -> None:
    if status == 403:
        raise RegionUnavailable(region, "refused the call. Give all regions the same server keys.")
    if status != 200:  # A load balancer may give up on a call that is running.
        problem = f"is unreachable: its address answered with the status {status}. Try again later."
        raise RegionUnavailable(region, problem, may_have_run=status >= 500)
