"""HTTPS requests to issuers, webhooks and embeddings go through `https_proxy`."""

from __future__ import annotations

import base64
import select
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from control.iam.issuers import IssuerKeys
from dataplane.errors import IssuerUnreachable
from dataplane.net.http_client import CallPool, HttpCall, ServerUnreachableError
from tests.support.doubles.no_connections import no_connections
from tests.support.programs.certificates import make_certificate
from tests.support.programs.open_id import KEY_ID, OpenIdIssuer

AUTHORIZATION = f"Basic {base64.b64encode(b'ann:p@ss').decode()}"


class Tunnel(BaseHTTPRequestHandler):
    server: Proxy

    def do_CONNECT(self) -> None:
        self.server.requests.append((self.path, self.headers["Proxy-Authorization"]))
        with socket.create_connection(("127.0.0.1", self.server.target_port)) as target, suppress(OSError):
            self.send_response(200)
            self.end_headers()
            other = {self.connection: target, target: self.connection}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)

    def log_message(self, *_: object) -> None:
        pass


class Proxy(ThreadingHTTPServer):
    """Connects every tunnel to one local port, whatever host it is asked for."""

    def __init__(self, issuer: OpenIdIssuer) -> None:
        super().__init__(("127.0.0.1", 0), Tunnel)
        self.issuer = issuer
        self.target_port = urlsplit(issuer.url).port or 0
        self.requests: list[tuple[str, str]] = []


@pytest.fixture(autouse=True)
def no_inherited_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("no_proxy", "NO_PROXY", "HTTPS_PROXY"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Proxy]:
    """A proxy that leads to an issuer with a self-signed certificate, `anvil.crt`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*make_certificate(tmp_path))
    with OpenIdIssuer(tls=context) as issuer, Proxy(issuer) as server:
        issuer.url = "https://outside.test/realms/a"
        monkeypatch.setenv("https_proxy", f"http://ann:p%40ss@127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


async def call(url: str) -> None:
    with closing(CallPool(1, "test")) as pool:
        await HttpCall(url, b"", {}, timeout_seconds=30).send(pool)


async def test_an_issuer_is_reached_through_the_proxy(proxy: Proxy, tmp_path: Path) -> None:
    certificate = x509.load_pem_x509_certificate((tmp_path / "anvil.crt").read_bytes())
    keys = IssuerKeys()
    assert await keys.find("https://outside.test/realms/a", KEY_ID, [certificate.fingerprint(hashes.SHA1()).hex()])
    keys.close()
    assert set(proxy.requests) == {("outside.test:443", AUTHORIZATION)}


async def test_a_public_issuer_cannot_point_to_a_private_address(proxy: Proxy, tmp_path: Path) -> None:
    certificate = x509.load_pem_x509_certificate((tmp_path / "anvil.crt").read_bytes())
    proxy.issuer.metadata["jwks_uri"] = f"https://127.0.0.1:{proxy.target_port}/realms/a/certs"
    with closing(IssuerKeys()) as keys, pytest.raises(IssuerUnreachable, match="not a public address"):
        await keys.find(proxy.issuer.url, KEY_ID, [certificate.fingerprint(hashes.SHA1()).hex()])
    assert proxy.issuer.asked == 1


async def test_a_call_verifies_the_certificate_behind_the_proxy(proxy: Proxy) -> None:
    with pytest.raises(ServerUnreachableError, match="certificate verify failed"):
        await call("https://outside.test:8443/events")
    assert proxy.requests == [("outside.test:8443", AUTHORIZATION)]


@pytest.mark.parametrize(
    "url", ["https://a.corp.test:1", "https://localhost:1", "https://127.0.0.2:1", "https://[::1]:1", "http://b.test:1"]
)
async def test_internal_hosts_are_not_proxied(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    connected = no_connections(monkeypatch)
    monkeypatch.setenv("https_proxy", "proxy.test:3128")
    monkeypatch.setenv("no_proxy", ".corp.test")
    with pytest.raises(ServerUnreachableError):
        await call(url)
    assert (urlsplit(url).hostname, 1) in connected


@pytest.mark.parametrize("value", ["http://ann:hunter2/x@proxy.test", "socks5://ann:hunter2@proxy.test"])
async def test_a_malformed_proxy_is_reported_without_its_password(value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    no_connections(monkeypatch)
    monkeypatch.setenv("https_proxy", value)
    with pytest.raises(ServerUnreachableError, match="https_proxy must have the form") as caught:
        await call("https://outside.test")
    assert "hunter2" not in str(caught.value)
