"""Forwards gRPC calls to the region of their bucket, and verifies those that other regions forward.

The links of the S3 gateway choose the address, verify its certificate and notice when it falls silent.
"""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, AsyncExitStack
from functools import cache
from pathlib import Path
from typing import Final

from anvil_http.grpc.bridge import ProxiedCall
from anvil_http.grpc.region_channels import Channel, PooledChannel, RegionChannels, Trust
from anvil_http.http2 import grpc_wire
from anvil_http.http2.streams import Http2Stream
from anvil_site.tls.certificate import certificate_names
from dataplane.errors import DomainError, WrongRegion
from dataplane.native.client_metadata import NEEDS_TLS
from dataplane.net.trust_store import system_bundle
from dataplane.ports import Directory
from dataplane.watch.errors import TooManyWatches
from dataplane.watch.watches import WatchManager
from s3gateway.authorization.bucket_lookup import look_up_bucket
from s3gateway.http.client_address import FORWARDED, ClientOrigin, may_have_tls
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request, join_headers
from s3gateway.regions.forwarded_requests import UntrustedClaimError
from s3gateway.regions.links import CONNECT_SECONDS, SILENT, NotSentError, RegionLink, unreachable
from s3gateway.regions.receiver import RegionReceiver
from s3gateway.regions.relay import RegionRelay
from s3gateway.regions.relay_header import RELAY_HEADER

_NOT_PASSED_ON: Final = frozenset((RELAY_HEADER, *FORWARDED))
_FAILED_PRECONDITION: Final = 9


class NativeForwarding:
    """A worker's `anvil_http.grpc.bridge.OtherRegions`."""

    def __init__(
        self,
        receiver: RegionReceiver,
        relay: RegionRelay | None,
        channels: RegionChannels,
        directory: Directory,
        watches: WatchManager,
    ) -> None:
        self._receiver = receiver
        self._relay = relay
        self._channels = channels
        self._directory = directory
        self._watches = watches

    def reaches(self, region: str) -> bool:
        return self._relay is not None and region not in self._receiver.settings.outdated_regions

    def forwarded_metadata(self, stream: Http2Stream) -> grpc_wire.Metadata | None:
        if all(name != RELAY_HEADER for name, _ in stream.head.headers):
            return None
        request = _request_of(stream)
        try:
            peer, scheme, origin, agent, needs_tls = self._receiver.keys.open(
                request.headers[RELAY_HEADER], _subject(request), time.time()
            )
            request.adopt_origin(client := ClientOrigin(*origin), scheme)
            self._receiver.require_tls(request)
        except UntrustedClaimError as error:
            message = f"The bucket's region refused the forwarded call: {error}."
            raise grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, message) from None
        except S3Error as error:
            raise grpc_wire.GrpcStatusError(_FAILED_PRECONDITION, error.message) from None
        headers = [each for each in stream.head.headers if each[0] not in _NOT_PASSED_ON and each[0] != b"user-agent"]
        headers.append((b"user-agent", agent.encode("latin-1")))
        if client.address is None:  # These headers leave the address unknown, whether or not the peer is trusted here.
            headers += [
                (b"x-forwarded-for", b"unknown"),
                (b"x-forwarded-proto", b"https" if client.secure else b"http"),
            ]
        else:
            scheme = "https" if client.secure else "http"
        metadata = grpc_wire.call_metadata(headers, client.address or peer, scheme, client.tls_version)
        return [*metadata, (NEEDS_TLS, "true")] if needs_tls else metadata

    async def forward(
        self,
        stream: Http2Stream,
        elsewhere: WrongRegion,
        start: Callable[[Channel, grpc_wire.Metadata], ProxiedCall],
        *,
        is_watch: bool,
    ) -> None:
        relay, request, region = self._relay, _request_of(stream), elsewhere.region
        assert relay is not None, "`reaches` has been asked"
        if RELAY_HEADER in request.headers:
            message = "The regions do not agree yet on where the bucket is. Please try again."
            raise grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, message)
        needs_tls, agent = may_have_tls(request), request.headers.get(b"user-agent", b"").decode("latin-1")
        async with AsyncExitStack() as held:
            try:
                held.enter_context(await self._watch_slot(elsewhere) if is_watch else relay.links.slots.reserve(region))
                link, pooled = await relay.links.send(region, self._connect, needs_tls=needs_tls)
            except TooManyWatches as error:
                raise grpc_wire.GrpcStatusError(grpc_wire.RESOURCE_EXHAUSTED, str(error)) from None
            except (S3Error, DomainError) as error:
                message = error.message if isinstance(error, S3Error) else str(error)
                raise grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, message) from None
            held.push_async_callback(self._channels.release, pooled)
            claim = (request.client_host, request.scheme, relay.origin(request), agent, needs_tls)
            headers = [each for each in stream.head.all_headers if each[0] not in _NOT_PASSED_ON]
            headers.append((RELAY_HEADER, self._receiver.keys.seal(claim, _subject(request), time.time())))
            silence = grpc_wire.GrpcStatusError(grpc_wire.UNAVAILABLE, unreachable(region, SILENT).message)
            call = start(pooled.channel, grpc_wire.decode_metadata(headers))
            call.on_reply = link.heard
            with link.watched(lambda: call.refuse(silence)):
                await call.run()

    async def _watch_slot(self, elsewhere: WrongRegion) -> AbstractContextManager[None]:
        return self._watches.reserve_slot(await look_up_bucket(self._directory, elsewhere.bucket))

    async def _connect(self, link: RegionLink) -> tuple[RegionLink, PooledChannel]:
        """Return the link and a connected channel, which the caller must release. Raises `NotSentError`."""
        if (pooled := self._channels.take(link.url)) is not None:
            return link, pooled
        certificate, trust = await link.verify(), None
        if certificate is not None:
            name = next(iter(certificate_names(pem := ssl.DER_cert_to_PEM_cert(certificate))), "")
            trust = Trust(pem.encode(), name.replace("*", "node"))
        elif link.url.startswith("https:"):
            trust = Trust(await asyncio.to_thread(_authorities))
        try:
            return link, await self._channels.connect(link.url, trust, CONNECT_SECONDS)
        except TimeoutError:
            raise NotSentError("it accepts no gRPC connection; a load balancer there must pass HTTP/2 on") from None


@cache
def _authorities() -> bytes:
    return Path(ssl.get_default_verify_paths().cafile or system_bundle()).read_bytes()


def _request_of(stream: Http2Stream) -> S3Request:
    return S3Request(
        "POST",
        stream.head.raw_path,
        b"",
        join_headers(stream.head.headers),
        client_host=stream.client_address,
        scheme=stream.scheme,
        tls_version=stream.tls_version,
    )


def _subject(request: S3Request) -> tuple[bytes, ...]:
    return b"call", request.raw_path, request.headers.get(b"authorization", b"")
