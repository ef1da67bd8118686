"""Results that the standard library would change from one version or build of Python to the next stay the same."""

from __future__ import annotations

import errno
import os
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import aiohttp
import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from anvil_cli.content_types import content_type_of
from dataplane.memory_file import create_memory_file
from dataplane.net.public_addresses import is_public
from tests.support.node_process import ROOT

_BUCKETS = b"<ListAllMyBucketsResult><Buckets><Bucket><Name>photos</Name></Bucket></Buckets></ListAllMyBucketsResult>"


class _Store(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(_BUCKETS)))
        self.end_headers()
        self.wfile.write(_BUCKETS)


def _write_certificates(folder: Path) -> None:
    """Write an authority and a server's certificate with as few extensions as short `openssl` recipes give them."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    for name, extension in (
        ("authority", x509.BasicConstraints(ca=True, path_length=None)),
        ("server", x509.SubjectAlternativeName([x509.DNSName("localhost")])),
    ):
        issuer, subject = (x509.Name.from_rfc4514_string(f"CN={each}") for each in ("authority", name))
        period = now - timedelta(days=1), now + timedelta(days=1)
        builder = x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number(), *period)
        certificate = builder.add_extension(extension, critical=False).sign(key, hashes.SHA256())
        (folder / f"{name}.pem").write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    (folder / "key.pem").write_bytes(key.private_bytes(*form))


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    _write_certificates(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem", tmp_path / "key.pem")
    with HTTPServer(("127.0.0.1", 0), _Store) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"https://localhost:{server.server_port}"
        server.shutdown()


async def test_libraries_accept_a_plain_authority_only_if_it_is_trusted(url: str, tmp_path: Path) -> None:
    authority = str(tmp_path / "authority.pem")
    async with aiohttp.ClientSession() as session:
        async with session.get(url, ssl=ssl.create_default_context(cafile=authority)) as response:
            assert await response.read() == _BUCKETS
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await session.get(url, ssl=ssl.create_default_context())
    with requests.Session() as blocking:
        assert blocking.get(url, verify=authority).content == _BUCKETS
        with pytest.raises(requests.exceptions.SSLError):
            blocking.get(url, verify=str(tmp_path / "server.pem"))


def test_a_command_accepts_a_plain_authority(url: str, tmp_path: Path) -> None:
    keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1"}
    environment = {**keys, "AWS_ENDPOINT_URL": url, "AWS_CA_BUNDLE": str(tmp_path / "authority.pem")}
    command = [sys.executable, "-B", ROOT / "manage.py", "ls"]
    assert b"photos" in subprocess.check_output(command, env={**environment, "HOME": str(tmp_path)})


@pytest.mark.parametrize("question", ["exists", "is_dir", "is_file", "is_socket", "is_symlink"])
def test_a_path_that_cannot_be_examined_is_not_called_missing(question: str, tmp_path: Path) -> None:
    assert not getattr(tmp_path / "missing", question)()
    with pytest.raises(OSError, match=os.strerror(errno.ENAMETOOLONG)):
        getattr(tmp_path / ("x" * 300), question)()


def test_a_broken_link_is_a_link_to_nothing(tmp_path: Path) -> None:
    (link := tmp_path / "link").symlink_to("missing")
    assert (link.is_symlink(), link.exists(), link.is_file(), tmp_path.is_dir()) == (True, False, False, True)


def test_content_types() -> None:
    names = ("a.js", "a.WAV", "a.yaml", "a.woff2", "a.png", "a.yaml.gz")
    kinds = ["text/javascript", "audio/x-wav", "application/yaml", "font/woff2", "image/png", "application/gzip"]
    assert list(map(content_type_of, names)) == kinds


@pytest.mark.parametrize("address", ["192.0.0.9", "192.0.0.100", "64:ff9b:1::1", "2001:3::1", "3fff::1"])
def test_special_addresses_are_not_public(address: str) -> None:
    assert not is_public(address)


@pytest.mark.parametrize("inheritable", [False, True])
def test_a_memory_file_is_inherited_only_on_request(inheritable: bool) -> None:
    with open(create_memory_file("notes", inheritable=inheritable), "rb") as file:
        assert os.get_inheritable(file.fileno()) == inheritable
        assert os.readlink(f"/proc/self/fd/{file.fileno()}").startswith("/memfd:notes")
