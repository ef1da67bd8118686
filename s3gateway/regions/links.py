"""Sends requests to the addresses of other regions, and finds out quickly when one has stopped answering.

A request may rightly wait for minutes, so no timeout can tell a slow operation from a dead node. Instead, a probe on a
new connection decides whenever an address has been silent for a moment. An address that has failed gets only probes.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, TypeVar

import aiohttp
from yarl import URL

from dataplane.contracts.paused_regions import PAUSED
from dataplane.net.resolver import CachingResolver
from dataplane.net.sessions import create_session, describe_failure, read_body
from s3gateway.http.errors import S3Error
from s3gateway.regions.certificate_proof import MAX_PROOF_BYTES, PROOF_PATH, ProvenCertificates, proven_certificate
from s3gateway.regions.connections import CheckingConnector, send_once
from s3gateway.regions.forwarded_requests import RegionKeys, WrappedRequest
from s3gateway.regions.relay_header import RELAY_HEADER
from s3gateway.regions.slots import RegionSlots
from s3gateway.settings import GatewaySettings

logger = logging.getLogger("s3gateway.regions.links")

T = TypeVar("T")

CONNECT_SECONDS: Final = 3.0
PROBE_SECONDS: Final = 4.0
SILENCE_SECONDS: Final = 2.0
"""How long an address may be silent during a request before it is probed."""
RECOVERY_SECONDS: Final = 1.0
"""How long requests wait for a probe of a region that has failed. The first request after its return thus succeeds."""
RETRY_SECONDS: Final = 5.0
"""The interval between the probes of a failed address while another one of its region works."""
PIECE_BYTES: Final = 256 << 10
MAX_HEADERS: Final = 4096
"""The maximum number of response headers. Each metadata entry is a header, and a name can be a single letter."""

_UNTRUSTED: Final = (aiohttp.ClientConnectorCertificateError, aiohttp.ServerFingerprintMismatch)
_UNTRUSTED_ADVICE: Final = "its TLS certificate is not trusted; add its authority to CAs/ in TLS_DIRECTORY"
SILENT: Final = "it does not answer"


class NotSentError(Exception):
    """No connection could be made, so another address may get the request. The message says why."""


class NoLinkError(S3Error):
    """No address of a region has taken the request."""

    def __init__(self, region: str, why: str) -> None:
        super().__init__("ServiceUnavailable", unreachable(region, why).message)
        self.why = why


def unreachable(region: str, why: str) -> S3Error:
    return S3Error("ServiceUnavailable", f"The bucket's region {region!r} is unreachable: {why}. Please try again.")


def _reason(error: Exception) -> str:
    return SILENT if isinstance(error, TimeoutError) else describe_failure(error)


class RegionLink:
    """The connections of a worker to one address of another region."""

    def __init__(
        self, url: str, keys: RegionKeys, session: aiohttp.ClientSession, probes: aiohttp.ClientSession
    ) -> None:
        self.url = url
        self.certificates = ProvenCertificates()
        self.failure = ""
        """Why the address is taken to be down, or "" if it is not."""
        self.probed_at = 0.0
        self._keys = keys
        self._session = session
        self._probes = probes
        self._needs_proof = False
        """Whether the last connection had a certificate that no trusted authority has issued for this address."""
        self._heard_at = 0.0
        self._aborts: set[Callable[[], object]] = set()
        self._probe: asyncio.Task[None] | None = None
        self._watchdog: asyncio.Task[None] | None = None

    def heard(self) -> None:
        """Note that the other side has sent or accepted data."""
        self._heard_at = time.monotonic()

    def fail(self, why: str) -> None:
        if not self.failure:
            logger.warning("Node of another region unreachable", extra={"url": self.url, "why": why})
        self.failure = why

    @contextmanager
    def watched(self, abort: Callable[[], object]) -> Iterator[None]:
        """Call `abort` if the address stops answering during the block."""
        if not self._aborts:
            self.heard()
        self._aborts.add(abort)
        if self._watchdog is None or self._watchdog.done():
            self._watchdog = asyncio.create_task(self._watch(), name="watch-region")
        try:
            yield
        finally:
            self._aborts.discard(abort)

    async def request(self, request: WrappedRequest, body: Any) -> aiohttp.ClientResponse:
        """Return the start of the response. Raises `NotSentError`, `TimeoutError` or aiohttp's errors."""
        try:
            async with asyncio.timeout(None) as deadline:
                with self.watched(lambda: deadline.reschedule(0)):
                    response = await self._request_verified(request, body)
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            self.fail(_reason(error))
            raise NotSentError(self.failure) from error
        self.heard()
        return response

    async def verify(self) -> bytes | None:
        """Check the address for another protocol, and return the certificate to accept unless an authority vouches.

        Raises `NotSentError`.
        """
        try:
            (await self.request(WrappedRequest("POST", PROOF_PATH, {RELAY_HEADER: b"none"}), None)).close()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise NotSentError(_reason(error)) from None
        if not self._needs_proof:
            return None
        await asyncio.wait([self.probe()])  # The request may have used a connection that is older than its proof.
        if not (proven := self.certificates.current):
            raise NotSentError(_UNTRUSTED_ADVICE)
        return proven[-1]

    async def _request_verified(self, request: WrappedRequest, body: Any) -> aiohttp.ClientResponse:
        """Send the request once an authority or a node vouches for the certificate, trying first what worked last."""
        url = URL(self.url + request.target.decode("latin-1"), encoded=True)
        lines = [
            (name.decode("latin-1"), value.decode(errors="surrogateescape")) for name, value in request.headers.items()
        ]
        for by_proof in (True, False, True) if self._needs_proof else (False, True):
            try:
                response = await self._session.request(
                    request.method,
                    url,
                    headers=lines,
                    data=body,
                    allow_redirects=False,
                    ssl=self.certificates if by_proof else True,
                    middlewares=() if request.is_repeatable else (send_once,),
                )
            except _UNTRUSTED:
                if not by_proof:
                    await asyncio.wait([self.probe()])
                continue
            self._needs_proof = by_proof
            return response
        logger.warning("Node of another region not trusted", extra={"url": self.url, "why": _UNTRUSTED_ADVICE})
        raise NotSentError(_UNTRUSTED_ADVICE)

    def probe(self) -> asyncio.Task[None]:
        """Start a probe unless one is running. It updates `failure` and `certificates`."""
        if self._probe is None or self._probe.done():
            self.probed_at = time.monotonic()
            self._probe = asyncio.create_task(self._ask_for_proof(), name="probe-region")
        return self._probe

    async def _ask_for_proof(self) -> None:
        challenge = secrets.token_hex(16)
        url, headers = self.url + PROOF_PATH.decode(), {RELAY_HEADER.decode(): challenge}
        try:
            # This request has no secret, and its response is signed, so it needs no verified certificate.
            async with (
                asyncio.timeout(PROBE_SECONDS),
                self._probes.post(url, headers=headers, allow_redirects=False, ssl=False) as response,
            ):
                proof = await read_body(response, MAX_PROOF_BYTES)
        except (aiohttp.ClientError, OSError) as error:
            self.fail(_reason(error))
            # A node that refuses new connections may be draining, and still answers the requests that it has.
            if not isinstance(error.__cause__, ConnectionRefusedError) and self._heard_at < self.probed_at:
                aborts, self._aborts = self._aborts, set()
                for abort in aborts:
                    abort()
            return
        self.failure = ""
        self.heard()
        if (certificate := proven_certificate(self._keys, challenge.encode(), proof)) is not None:
            self.certificates.add(certificate)

    async def _watch(self) -> None:
        while self._aborts:
            await asyncio.sleep(SILENCE_SECONDS / 4)
            if self._aborts and time.monotonic() - max(self._heard_at, self.probed_at) > SILENCE_SECONDS:
                await self.probe()

    async def close(self) -> None:
        tasks = [task for task in (self._watchdog, self._probe) if task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class RegionLinks:
    """A worker's links to all other regions. Create it within the event loop and close it after the last request."""

    def __init__(self, settings: GatewaySettings, keys: RegionKeys) -> None:
        self._endpoints: Mapping[str, Sequence[str]] = settings.region_endpoints
        self._paused = settings.paused_regions
        self.slots = RegionSlots(max(1, settings.max_parallel_requests // 2))
        """The slots that bound the number of connections, so that no request waits for one."""
        self._keys = keys
        self._links: dict[str, RegionLink] = {}
        self._resolver = CachingResolver()
        self._session = create_session(
            CheckingConnector(limit=0, resolver=self._resolver),
            connect_seconds=CONNECT_SECONDS,
            read_bufsize=PIECE_BYTES,
            max_headers=MAX_HEADERS,
        )
        self._probes = create_session(aiohttp.TCPConnector(limit=0, force_close=True, resolver=self._resolver))

    async def close(self) -> None:
        for link in self._links.values():
            await link.close()
        await self._session.close()
        await self._probes.close()
        await self._resolver.close()

    async def send(self, region: str, attempt: Callable[[RegionLink], Awaitable[T]], *, needs_tls: bool) -> T:
        """Return the result of `attempt` on a link to the region, trying another one after `NotSentError`.

        An S3 request must hold one of `slots`, or a slot for a watch. Raises ServiceUnavailable.
        """
        links = self._links_to(region, needs_tls=needs_tls)
        await _probe_failed(links)
        why = links[0].failure
        while links := [link for link in links if not link.failure]:
            try:
                return await attempt(links.pop(0))
            except NotSentError as error:
                why = str(error)
            if links:  # Try the others at once, since each timeout would cost seconds.
                await asyncio.wait([link.probe() for link in links])
        raise NoLinkError(region, why)

    def _links_to(self, region: str, *, needs_tls: bool) -> list[RegionLink]:
        if region in self._paused:
            raise S3Error("ServiceUnavailable", f"The bucket is in the region {region!r}. {PAUSED}")
        urls = self._endpoints.get(region, ())
        usable = [url for url in urls if url.startswith("https:") or not needs_tls]
        if not urls:
            raise NoLinkError(region, "none of its nodes is known yet")
        if not usable:
            raise S3Error(
                "ServiceUnavailable",
                f"The bucket's region {region!r} has no HTTPS address, so a request with TLS is not forwarded to it. "
                "Set TLS_DIRECTORY or an https:// URL in PUBLIC_API_ADDR there.",
            )
        if any(url not in self._links for url in usable):
            known = {url for each in self._endpoints.values() for url in each}
            self._links = {
                url: self._links.get(url) or RegionLink(url, self._keys, self._session, self._probes) for url in known
            }
        return [self._links[url] for url in usable]


async def _probe_failed(links: Sequence[RegionLink]) -> None:
    """Probe the links that have failed. If there is no other, wait a moment for one to recover."""
    if not all(link.failure for link in links):
        for link in links:
            if link.failure and time.monotonic() - link.probed_at > RETRY_SECONDS:
                link.probe()
        return
    probes = {link.probe() for link in links}
    deadline = min(link.probed_at for link in links) + RECOVERY_SECONDS
    while probes and all(link.failure for link in links) and (seconds := deadline - time.monotonic()) > 0:
        _, probes = await asyncio.wait(probes, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
