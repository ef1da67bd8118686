"""Verifies the requests that the nodes of other regions send."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from dataplane.contracts.principals import Principal
from s3gateway.http.client_address import audited_address, origin_of
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.regions.certificate_proof import proof_response
from s3gateway.regions.forwarded_requests import RegionKeys, Routing, unwrap
from s3gateway.regions.relay_header import RELAY_HEADER, RelayKeys
from s3gateway.settings import GatewaySettings


@dataclass(frozen=True, slots=True)
class RegionReceiver:
    settings: GatewaySettings
    keys: RegionKeys
    outdated_keys: RelayKeys
    """The keys of nodes of 0.4.0. There are none without a cluster secret."""
    native_caller: Callable[[str, str], Awaitable[Principal]]
    """Authenticates a native call by its bearer and its session token."""
    certificate_chain: Callable[[], str] = str
    """Returns the node's TLS certificates in PEM format, or "" if it has none."""

    def prove_certificate(self, request: S3Request) -> Response:
        return proof_response(self.keys, request.headers[RELAY_HEADER], self.certificate_chain())

    def unwrap(self, request: S3Request, now_seconds: float) -> Routing:
        """Turn a forwarded request into the client's. Raises ServiceUnavailable or InvalidRequest."""
        routing = unwrap(self.keys, request, now_seconds)
        self.require_tls(request)
        return routing

    def require_tls(self, request: S3Request) -> None:
        """Raise InvalidRequest if this region requires TLS, and the client has called the other one without it."""
        if self.settings.requires_tls and request.scheme != "https" and not origin_of(request, ()).secure:
            raise S3Error(
                "InvalidRequest",
                f"The bucket's region {self.settings.region!r} requires TLS, and the request used plain HTTP. Use "
                "https://. If a proxy ends TLS, add it to TRUSTED_PROXIES.",
            )

    def recognize_outdated(self, request: S3Request, now_seconds: float) -> None:
        """Apply the origin of a request that has been forwarded in the format of 0.4.0."""
        request.client_host = audited_address(request, self.settings.trusted_proxies)  # A forged header hides nobody.
        self.outdated_keys.recognize(request, now_seconds)
