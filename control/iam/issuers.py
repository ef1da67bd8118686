"""Fetches and caches the public keys of OpenID Connect issuers.

An issuer may be slow or malicious. Responses are therefore limited in size, redirects are not followed, and requests
run in a dedicated thread pool so that they block nothing else.

This module uses http.client because IAM pins certificates by SHA-1 thumbprint, which aiohttp does not support.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import socket
import ssl
import threading
import time
from collections.abc import Collection, Mapping
from functools import partial
from http.client import HTTPConnection, HTTPException
from typing import Any, NamedTuple
from urllib.parse import SplitResult, urlsplit

import jwt

from dataplane.errors import IssuerUnreachable, Overloaded
from dataplane.net.outbound import make_connection, make_public_connection
from dataplane.net.public_addresses import PrivateAddressError
from dataplane.net.trust_store import client_context
from dataplane.runtime.system_limits.thread_pool import ThreadPool

IssuerCacheKey = tuple[str, frozenset[str]]
"""The cache key: an issuer and the thumbprints that a tenant trusts.

One tenant's misconfiguration therefore cannot make another tenant's tokens fail.
"""

TIMEOUT_SECONDS = 5.0
TOTAL_TIMEOUT_SECONDS = 10.0
"""The total time allowed for fetching one document."""
THREADS = 4
TTL_SECONDS = 3_600.0
MIN_REFRESH_SECONDS = 30.0
"""The minimum interval between refreshes of an issuer's keys, even if tokens name unknown keys."""
FAILURE_TTL_SECONDS = 5.0
"""The time for which a failed fetch is cached. Meanwhile, tokens are rejected with the same error."""
CAPACITY = 256
WAITING_LIMIT = 16
"""The maximum number of fetches that are running or queued."""
MAX_DOCUMENT_BYTES = 256 * 1024


class IssuerKeys:
    """A cache of issuers' signing keys, bound to one event loop."""

    def __init__(self, plain_http: Collection[str] = (), private: Collection[str] = ()) -> None:
        """Create the cache. `plain_http` lists the issuers that may be contacted without TLS.

        Tenants choose issuers, so only those in `plain_http` or `private` may use private addresses.
        """
        self._plain_http = frozenset(plain_http)
        self._private = frozenset(issuer.rstrip("/") for issuer in (*plain_http, *private))
        self._executor = ThreadPool(THREADS, thread_name_prefix="issuer-keys")
        self._fetching: dict[IssuerCacheKey, asyncio.Future[jwt.PyJWKSet]] = {}
        self._cache: dict[IssuerCacheKey, tuple[float, jwt.PyJWKSet]] = {}
        self._failed: dict[IssuerCacheKey, tuple[float, str]] = {}

    def close(self) -> None:
        self._executor.shutdown(wait=False, cancel_futures=True)

    async def find(self, issuer: str, key_id: str | None, thumbprints: Collection[str]) -> jwt.PyJWK | None:
        """Return the issuer's key with this ID, or its only signing key if `key_id` is None.

        Return None if there is no such key. Raises `IssuerUnreachable` if the keys cannot be fetched.
        """
        source = (issuer, frozenset(thumbprints))
        cached = self._cache.get(source)
        age_seconds = float("inf") if cached is None else time.monotonic() - cached[0]
        if cached is not None and age_seconds < TTL_SECONDS:
            key = _select_key(cached[1], key_id)
            if key is not None or age_seconds < MIN_REFRESH_SECONDS:
                return key
        failed_at, reason = self._failed.get(source, (float("-inf"), ""))
        if time.monotonic() - failed_at < FAILURE_TTL_SECONDS:
            raise IssuerUnreachable(issuer, reason)
        fetching = self._fetching.get(source) or self._start_fetch(source)
        # Shield the shared fetch, so that one canceled caller does not cancel it for the others.
        return _select_key(await asyncio.shield(fetching), key_id)

    def _start_fetch(self, source: IssuerCacheKey) -> asyncio.Future[jwt.PyJWKSet]:
        if len(self._fetching) >= WAITING_LIMIT:
            raise Overloaded("The queue of identity providers")
        fetching = asyncio.get_running_loop().run_in_executor(self._executor, self._fetch, *source)
        self._fetching[source] = fetching
        fetching.add_done_callback(lambda done: self._on_fetched(source, done))
        return fetching

    def _on_fetched(self, source: IssuerCacheKey, done: asyncio.Future[jwt.PyJWKSet]) -> None:
        del self._fetching[source]
        self._failed.pop(source, None)
        if done.cancelled():
            return
        error = done.exception()
        if error is None:
            _cache_put(self._cache, source, done.result())
        elif isinstance(error, IssuerUnreachable):
            _cache_put(self._failed, source, _reason(error.__cause__))

    def _fetch(self, issuer: str, thumbprints: Collection[str]) -> jwt.PyJWKSet:
        plain, base = issuer in self._plain_http, issuer.rstrip("/")
        get = partial(fetch_json, thumbprints=thumbprints, plain=plain, private=base in self._private)
        try:
            discovery = get(f"{base}/.well-known/openid-configuration")
            return jwt.PyJWKSet.from_dict(get(str(discovery["jwks_uri"])))
        except (OSError, HTTPException, ValueError, KeyError, TypeError, jwt.PyJWTError) as error:
            raise IssuerUnreachable(issuer, _reason(error)) from error


def _reason(error: BaseException | None) -> str:
    if isinstance(error, PrivateAddressError):
        return f"{error}; the operator must add the issuer to OIDC_PRIVATE_ISSUERS"
    return f"{type(error).__name__}: {error}"[:200]


def _cache_put[Kept](cached: dict[IssuerCacheKey, tuple[float, Kept]], source: IssuerCacheKey, value: Kept) -> None:
    if len(cached) >= CAPACITY:
        cached.clear()
    cached[source] = (time.monotonic(), value)


def _select_key(keys: jwt.PyJWKSet, key_id: str | None) -> jwt.PyJWK | None:
    if key_id is not None:
        return next((key for key in keys.keys if key.key_id == key_id), None)
    signing = [key for key in keys.keys if key.public_key_use == "sig"] or keys.keys
    return signing[0] if len(signing) == 1 else None


class IssuerResponse(NamedTuple):
    status: int
    content_type: str
    body: bytes


def fetch_json(url: str, thumbprints: Collection[str] = (), *, plain: bool, private: bool) -> dict[str, Any]:
    """Fetch a JSON object from a URL. Connection and parsing errors propagate to the caller."""
    response = fetch(url, thumbprints, plain=plain, private=private)
    if response.status != 200:
        raise ValueError(f"{url[:200]} answered {response.status} with {len(response.body)} bytes")
    document = json.loads(response.body)
    if not isinstance(document, dict):
        raise TypeError(f"{url[:200]} is no JSON object")
    return document


def fetch(
    url: str,
    thumbprints: Collection[str] = (),
    *,
    plain: bool,
    private: bool,
    method: str = "GET",
    headers: Mapping[str, str] | None = None,
    body: str | bytes | None = None,
) -> IssuerResponse:
    """Send one request, with limits on its duration and the size of the response.

    `plain` allows HTTP without TLS, and `private` allows addresses that are not public.
    """
    parts = urlsplit(url)
    if parts.scheme != "https" and not (plain and parts.scheme == "http"):
        raise ValueError(f"{url[:200]} is not https, and OIDC_PLAIN_HTTP_ISSUERS does not name it")
    connection = _connect(parts, thumbprints, private=private)
    # The socket timeout applies to each read, so a slow sender could hold this thread forever.
    watchdog = threading.Timer(TOTAL_TIMEOUT_SECONDS, _abort_connection, (connection,))
    watchdog.start()
    try:
        connection.request(method, parts.path + (f"?{parts.query}" if parts.query else ""), body, headers or {})
        with connection.getresponse() as response:  # The response also holds the socket open.
            content = response.read(MAX_DOCUMENT_BYTES + 1)
    finally:
        watchdog.cancel()
        connection.close()
    if len(content) > MAX_DOCUMENT_BYTES:
        raise ValueError(f"{url[:200]} answered {response.status} with more than {MAX_DOCUMENT_BYTES} bytes")
    return IssuerResponse(response.status, response.getheader("Content-Type", ""), content)


def _abort_connection(connection: HTTPConnection) -> None:
    with contextlib.suppress(OSError, AttributeError):
        connection.sock.shutdown(socket.SHUT_RDWR)


def _connect(url: SplitResult, thumbprints: Collection[str], *, private: bool) -> HTTPConnection:
    create = make_connection if private else make_public_connection
    connection = create(url, client_context(), TIMEOUT_SECONDS)
    try:
        connection.connect()
    except ssl.SSLCertVerificationError:
        # No trusted CA signed the certificate, so it or one of its authorities must have one of the thumbprints.
        unchecked = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        unchecked.check_hostname, unchecked.verify_mode = False, ssl.CERT_NONE
        connection = create(url, unchecked, TIMEOUT_SECONDS)
        connection.connect()
        assert isinstance(connection.sock, ssl.SSLSocket)
        chain, wanted = connection.sock.get_unverified_chain(), {thumbprint.lower() for thumbprint in thumbprints}
        pinned = [certificate for certificate in chain if _thumbprint(certificate) in wanted]
        if pinned and pinned[0] == chain[0]:
            return connection
        connection.close()
        if not pinned:
            raise
        # Any server can present an authority's certificate, so verify the chain and the host name against it.
        anchored = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        anchored.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        anchored.load_verify_locations(cadata=b"".join(pinned))
        connection = create(url, anchored, TIMEOUT_SECONDS)
        connection.connect()
    return connection


def _thumbprint(certificate: bytes) -> str:
    """Return a certificate's thumbprint. It uses SHA-1 because IAM defines thumbprints that way."""
    return hashlib.sha1(certificate, usedforsecurity=False).hexdigest()
