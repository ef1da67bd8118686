"""Lets a node prove that a TLS certificate is its own, so that regions need not trust each other's authorities.

The node signs the certificate and the caller's random challenge with the server key. The caller then accepts that
certificate. Somebody in between can pass the proof on, but lacks the certificate's private key.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
import ssl
import time
from typing import Final

import aiohttp

from s3gateway.http.response import Response
from s3gateway.regions.forwarded_requests import PATH_PREFIX, RegionKeys

PROOF_PATH: Final = PATH_PREFIX + b"certificate"
MAX_PROOF_BYTES: Final = 64 << 10
TRUST_SECONDS: Final = 3600.0
"""How long a proof holds, and so how long a certificate that a node has replaced is still accepted."""
_MAX_CERTIFICATES: Final = 256
_PURPOSE: Final = b"certificate"
_CERTIFICATE: Final = re.compile(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", re.DOTALL)


def proof_response(keys: RegionKeys, challenge: bytes, chain: str) -> Response:
    """Return the proof for the first certificate of a PEM chain, or an empty response on a node without one."""
    if (found := _CERTIFICATE.search(chain)) is None:
        return Response(204)
    certificate = ssl.PEM_cert_to_DER_cert(found[0])
    return Response(200, [], keys.sign(_PURPOSE, challenge, certificate) + b" " + certificate)


def proven_certificate(keys: RegionKeys, challenge: bytes, proof: bytes) -> bytes | None:
    """Return the certificate in DER format, or None if the proof is not valid."""
    signature, _, certificate = proof.partition(b" ")
    return certificate if keys.is_signed(signature, _PURPOSE, challenge, certificate) else None


class ProvenCertificates(aiohttp.Fingerprint):
    """The certificates that the nodes behind one address have proven. aiohttp checks new connections against them."""

    def __init__(self) -> None:
        super().__init__(hashlib.sha256().digest())
        self._expiries: dict[bytes, float] = {}

    @property
    def current(self) -> list[bytes]:
        """The certificates in DER format, the most recently proven one last."""
        now = time.monotonic()
        return [certificate for certificate, expiry in self._expiries.items() if now < expiry]

    def add(self, certificate: bytes) -> None:
        kept = [each for each in self.current if each != certificate][1 - _MAX_CERTIFICATES :]
        self._expiries = {each: self._expiries[each] for each in kept} | {certificate: time.monotonic() + TRUST_SECONDS}

    def check(self, transport: asyncio.Transport) -> None:
        presented = transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        if presented not in self.current:
            host, port, *_ = transport.get_extra_info("peername")
            raise aiohttp.ServerFingerprintMismatch(self.fingerprint, hashlib.sha256(presented).digest(), host, port)
