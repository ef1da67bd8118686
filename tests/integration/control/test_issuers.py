"""Keys of OpenID Connect issuers: fetched once, and no issuer keeps anybody waiting."""

from __future__ import annotations

import asyncio
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing, nullcontext
from pathlib import Path

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from control.iam import issuers
from control.iam.issuers import IssuerKeys
from dataplane.errors import IssuerUnreachable
from dataplane.net import public_addresses
from tests.support.doubles.no_connections import no_connections
from tests.support.programs.certificates import make_certificate
from tests.support.programs.open_id import KEY_ID, OpenIdIssuer


@pytest.fixture
def issuer() -> Iterator[OpenIdIssuer]:
    with OpenIdIssuer() as server:
        yield server


async def test_many_at_once_ask_once(issuer: OpenIdIssuer) -> None:
    keys = IssuerKeys([issuer.url])
    found = await asyncio.gather(*(keys.find(issuer.url, KEY_ID, ()) for _ in range(50)))
    assert all(key is not None and key.key_id == KEY_ID for key in found)
    assert issuer.asked == 2, "its description and its keys"
    assert await keys.find(issuer.url, "another", ()) is None
    assert issuer.asked == 2, "an unknown key is no reason to ask again at once"
    keys.close()


async def test_without_an_id_it_is_the_only_key_to_sign_with(issuer: OpenIdIssuer) -> None:
    keys = IssuerKeys([issuer.url])
    found = await keys.find(issuer.url, None, ())
    assert found is not None and found.key_id == KEY_ID
    keys.close()


async def test_one_that_failed_is_left_alone_for_a_while(issuer: OpenIdIssuer, monkeypatch: pytest.MonkeyPatch) -> None:
    url = f"{issuer.url}/unknown"
    keys = IssuerKeys([url])
    for _ in range(3):
        with pytest.raises(IssuerUnreachable, match="answered 404"):
            await keys.find(url, KEY_ID, ())
    assert issuer.asked == 1
    monkeypatch.setattr(issuers, "FAILURE_TTL_SECONDS", 0.0)
    with pytest.raises(IssuerUnreachable):
        await keys.find(url, KEY_ID, ())
    assert issuer.asked == 2
    keys.close()


@pytest.mark.parametrize(("address", "port"), [("http://[2001:db8::1]", 80), ("http://[2001:db8::1]:8080", 8080)])
async def test_an_ipv6_address_keeps_its_last_group(address: str, port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    connected = no_connections(monkeypatch)
    keys = IssuerKeys([address])
    with pytest.raises(IssuerUnreachable):
        await keys.find(address, KEY_ID, ())
    assert ("2001:db8::1", port) in connected  # threads that outlive another test may connect too
    keys.close()


async def test_only_named_issuers_are_asked_without_tls(issuer: OpenIdIssuer) -> None:
    keys = IssuerKeys()
    with pytest.raises(IssuerUnreachable, match="OIDC_PLAIN_HTTP_ISSUERS"):
        await keys.find(issuer.url, KEY_ID, ())
    assert issuer.asked == 0
    keys.close()


async def test_a_certificate_of_nobody_needs_its_thumbprint(tmp_path: Path) -> None:
    certificate, private = make_certificate(tmp_path)
    thumbprint = x509.load_pem_x509_certificate(certificate.read_bytes()).fingerprint(hashes.SHA1()).hex()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, private)
    with OpenIdIssuer(tls=context) as issuer:
        keys = IssuerKeys(private=[f"{issuer.url}/"])
        with pytest.raises(IssuerUnreachable, match="certificate verify failed"):
            await keys.find(issuer.url, KEY_ID, ["ab" * 20])
        assert issuer.asked == 0
        assert await keys.find(issuer.url, KEY_ID, [thumbprint.upper()]) is not None
        keys.close()


@pytest.mark.parametrize(
    ("host", "is_signed", "is_trusted"),
    [("localhost", True, True), ("other.test", True, False), ("localhost", False, False)],
)
async def test_an_authoritys_thumbprint_covers_only_what_it_signed(
    tmp_path: Path, host: str, is_signed: bool, is_trusted: bool
) -> None:
    authority = trustme.CA().create_child_ca()
    leaf = (authority if is_signed else trustme.CA()).issue_cert(host)
    chain = (leaf.private_key_pem, leaf.cert_chain_pems[0], authority.cert_pem)
    (tmp_path / "chain.pem").write_bytes(b"".join(each.bytes() for each in chain))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "chain.pem")
    thumbprint = x509.load_pem_x509_certificate(authority.cert_pem.bytes()).fingerprint(hashes.SHA1()).hex()
    with OpenIdIssuer(tls=context) as issuer, closing(IssuerKeys(private=[issuer.url])) as keys:
        with nullcontext() if is_trusted else pytest.raises(IssuerUnreachable, match="certificate verify failed"):
            assert await keys.find(issuer.url, KEY_ID, [thumbprint]) is not None
        assert bool(issuer.asked) == is_trusted


async def test_an_issuer_that_drips_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(issuers, "TOTAL_TIMEOUT_SECONDS", 0.3)
    over = threading.Event()

    def drip(server: socket.socket) -> None:
        connection, _ = server.accept()
        with connection:
            while not over.wait(0.05):
                try:
                    connection.sendall(b"H")
                except OSError:
                    return

    with socket.create_server(("127.0.0.1", 0)) as server:
        thread = threading.Thread(target=drip, args=(server,))
        thread.start()
        url = f"http://127.0.0.1:{server.getsockname()[1]}"
        keys = IssuerKeys([url])
        with pytest.raises(IssuerUnreachable):
            async with asyncio.timeout(60):
                await keys.find(url, KEY_ID, ())
        over.set()
        thread.join()
        keys.close()


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "127.1", "2130706433", "[::ffff:127.0.0.1]"])
async def test_a_private_address_is_not_contacted(host: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        port = server.getsockname()[1]
        for no_proxy in ("*", "example.test"):
            monkeypatch.setenv("https_proxy", f"127.0.0.1:{port}")
            monkeypatch.setenv("no_proxy", no_proxy)
            keys = IssuerKeys(private=[f"https://{host}:{port}/allowed"])
            with pytest.raises(IssuerUnreachable, match="OIDC_PRIVATE_ISSUERS"):
                await keys.find(f"https://{host}:{port}/allowed-not", KEY_ID, ())
            keys.close()
        with pytest.raises(BlockingIOError):
            server.accept()


def test_only_public_unicast_addresses_are_public() -> None:
    private = ["10.0.0.1", "100.64.0.1", "169.254.0.1", "224.0.0.1", "::", "fd00::1", "fe80::1", "fec0::1"]
    wrapped = ["::ffff:10.0.0.1", "64:ff9b::10.0.0.1", "2002:a00:1::"]
    public = ["11.0.0.1", "2a00::1", "64:ff9b::11.0.0.1"]
    assert list(filter(public_addresses.is_public, private + wrapped + public)) == public


def test_the_checked_address_is_the_one_contacted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(public_addresses, "resolve_public", lambda _host: ["127.0.0.2", "127.0.0.3"])
    connected = no_connections(monkeypatch)
    with pytest.raises(ConnectionRefusedError):
        public_addresses.connect_public(("issuer.test", 443), 1)
    assert [host for host, port in connected if port == 443] == ["127.0.0.2", "127.0.0.3"]
