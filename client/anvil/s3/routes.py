"""Resolves the host, path, signing region, proxy and trusted certificates for a bucket's requests."""

from __future__ import annotations

import http.client
import os
import re
import ssl
from collections.abc import Mapping
from functools import cached_property
from typing import Any, Final, NamedTuple
from urllib.parse import SplitResult, urlsplit

from anvil.s3.aws_settings import AwsSettings
from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import UsageError
from anvil.s3.proxies import proxy_url_for
from anvil.s3.text_files import read_text_file

BLOCK_BYTES: Final = 1 << 20
SOCKET_TIMEOUT_SECONDS: Final = 60.0
_REGIONAL_AWS_URL: Final = re.compile(r"https://s3([.-][a-z]{2}(-[a-z]+)+-\d+)?\.amazonaws\.com(\.cn)?")
"""The endpoints that a redirect may replace with that of another region. A FIPS or VPC endpoint is never replaced."""


class Proxy(NamedTuple):
    address: SplitResult
    headers: Mapping[str, str]


class BucketRoute(NamedTuple):
    scheme: str
    host: str
    base: str
    """The path of the bucket. It is empty if the host name contains the bucket."""
    region: str
    proxy: Proxy | None

    @property
    def is_secure(self) -> bool:
        return self.scheme == "https"


class BucketRouter:
    """A thread-safe resolver that caches the route to each bucket."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._routes: dict[str, BucketRoute] = {}
        self.settings = endpoint.settings or AwsSettings(os.environ, reads_files=False)

    def route(self, bucket: str) -> BucketRoute:
        """Return the route to a bucket, or to the endpoint itself if `bucket` is empty."""
        if (found := self._routes.get(bucket)) is None:
            found = self._routes[bucket] = self._resolve(bucket, self._endpoint.region)
        return found

    def redirect(self, bucket: str, region: str) -> None:
        """Send later requests for `bucket` to the region that the store has named."""
        self._routes[bucket] = self._resolve(bucket, region)

    def connect(self, route: BucketRoute) -> http.client.HTTPConnection:
        """Return a connection that opens its socket when it is first used."""
        options: dict[str, Any] = {"timeout": SOCKET_TIMEOUT_SECONDS, "blocksize": BLOCK_BYTES}
        proxy = route.proxy
        is_proxy_secure = proxy is not None and proxy.address.scheme == "https"
        host = route.host if proxy is None else proxy.address.netloc.rpartition("@")[2]
        if not route.is_secure and not is_proxy_secure:
            return http.client.HTTPConnection(host, **options)
        if proxy is None or not route.is_secure:
            return http.client.HTTPSConnection(host, context=self._tls, **options)
        if is_proxy_secure:
            return _TlsTunnel(proxy, route.host, self._tls)
        tunnel = http.client.HTTPSConnection(host, context=self._tls, **options)
        tunnel.set_tunnel(route.host, headers=dict(proxy.headers))
        return tunnel

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        context = self._load_authorities()
        # The default until Python 3.12. Later versions reject private authorities that have no key usage.
        context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST
        return context

    def _load_authorities(self) -> ssl.SSLContext:
        bundle = self._endpoint.ca_bundle or self.settings.ca_bundle()
        try:
            if os.path.isdir(bundle):  # noqa: PTH112 - Path("") would be the current directory
                return ssl.create_default_context(capath=bundle)
            try:
                return ssl.create_default_context(cafile=bundle or None)
            except ssl.SSLError:  # OpenSSL does not read UTF-16.
                if not (text := read_text_file(bundle).encode("ascii", "ignore").decode()):
                    raise
                return ssl.create_default_context(cadata=text)
        except OSError as error:
            raise UsageError(f"the CA bundle {bundle} cannot be read ({error}): check AWS_CA_BUNDLE") from error

    def _resolve(self, bucket: str, region: str) -> BucketRoute:
        endpoint = self._endpoint
        url = f"{endpoint.url}/{bucket}" if bucket else endpoint.url
        is_redirected_at_aws = region != endpoint.region and _REGIONAL_AWS_URL.fullmatch(endpoint.url)
        if bucket and (is_redirected_at_aws or (endpoint.settings and not self.settings.has_custom_endpoint(region))):
            url = self.settings.bucket_url(None, region, bucket)
        elif bucket and self.settings.uses_virtual_hosts():
            url = self.settings.bucket_url(endpoint.url, region, bucket)
        scheme, _, rest = url.partition("://")
        host, slash, base = rest.partition("/")
        return BucketRoute(scheme, host, slash + base, region, _proxy(scheme, host))


class _TlsTunnel(http.client.HTTPSConnection):
    """A TLS connection tunnelled through a TLS proxy. It uses urllib3, because http.client cannot nest TLS."""

    def __init__(self, proxy: Proxy, host: str, context: ssl.SSLContext) -> None:
        super().__init__(host, context=context)
        self._proxy, self._tls = proxy, context

    def connect(self) -> None:
        from urllib3.connection import HTTPSConnection, ProxyConfig  # noqa: PLC0415
        from urllib3.exceptions import HTTPError  # noqa: PLC0415

        address = self._proxy.address
        tunnel = HTTPSConnection(
            address.hostname or "",
            address.port or self.default_port,
            timeout=SOCKET_TIMEOUT_SECONDS,
            ssl_context=self._tls,
            proxy_config=ProxyConfig(self._tls, False, None, None),
        )
        tunnel.set_tunnel(self.host, self.port, self._proxy.headers, "https")
        try:
            tunnel.connect()
            self.sock, tunnel.sock = tunnel.sock, None
        except HTTPError as error:
            raise ConnectionError(str(error)) from error
        finally:
            tunnel.close()


def _proxy(scheme: str, host: str) -> Proxy | None:
    try:
        proxy_url = proxy_url_for(f"{scheme}://{host}")
    except ValueError as error:
        raise UsageError(f"the endpoint {scheme}://{host} is invalid ({error}): check its host and port") from error
    if proxy_url is None:
        return None
    from botocore.httpsession import ProxyConfiguration  # noqa: PLC0415 - slow to load, and few need it

    return Proxy(urlsplit(proxy_url), ProxyConfiguration().proxy_headers_for(proxy_url))
