"""A private certificate authority, and nodes that serve HTTPS with its certificates.

To make a node without HTTPS trust an authority, call `Authority.trust_in` and set TLS_DIRECTORY and TLS_REQUIRED=false.
"""

from __future__ import annotations

import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import pytest
import trustme
from botocore.config import Config

from tests.support.node_process import RunningNode, running_node


class Authority:
    """A certificate authority. Clients find its certificate in `file`."""

    def __init__(self, folder: Path) -> None:
        self.ca = trustme.CA()
        self.file = folder / "authority.pem"
        folder.mkdir(parents=True, exist_ok=True)
        self.ca.cert_pem.write_to_path(self.file)

    def issue(self, directory: Path, *names: str, **arguments: Any) -> bytes:
        """Write `tls.crt` and `tls.key`, by default for the loopback names. Return the certificate in DER format."""
        issued = self.ca.issue_cert(*(names or ("localhost", "127.0.0.1")), **arguments)
        directory.mkdir(parents=True, exist_ok=True)
        issued.private_key_pem.write_to_path(directory / "tls.key")
        issued.cert_chain_pems[0].write_to_path(directory / "tls.crt")
        return ssl.PEM_cert_to_DER_cert(issued.cert_chain_pems[0].bytes().decode())

    def trust_in(self, directory: Path) -> None:
        """Add the authority to `CAs/` of a TLS_DIRECTORY."""
        (directory / "CAs").mkdir(parents=True, exist_ok=True)
        self.ca.cert_pem.write_to_path(directory / "CAs" / "authority.pem")

    def client_context(self, newest: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.file)
        context.maximum_version = newest
        return context


@dataclass(frozen=True, slots=True)
class TlsNode:
    process: RunningNode
    authority: Authority
    directory: Path
    """The node's TLS_DIRECTORY."""

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.process.port}"

    @property
    def console_url(self) -> str:
        return f"https://127.0.0.1:{self.process.admin_port}"

    def s3(self, url: str = "") -> Any:
        """Return a boto3 client of the node's first app that does not retry."""
        return boto3.client(
            "s3",
            endpoint_url=url or self.url,
            region_name=self.process.region,
            aws_access_key_id=self.process.access_key,
            aws_secret_access_key=self.process.secret_key,
            verify=str(self.authority.file),
            config=Config(signature_version="s3v4", retries={"max_attempts": 0}),
        )


@contextmanager
def running_tls_node(
    folder: Path,
    *,
    authority: Authority | None = None,
    stores: int = 1,
    workers: int = 1,
    options: Mapping[str, str] | None = None,
) -> Iterator[TlsNode]:
    """Run a node that serves a certificate of `authority`, and trusts that authority in outgoing connections."""
    authority, directory = authority or Authority(folder), folder / "tls"
    authority.issue(directory)
    authority.trust_in(directory)
    options = {"TLS_DIRECTORY": str(directory), **(options or {})}
    with running_node(folder, stores=stores, workers=workers, options=options) as process:
        yield TlsNode(process, authority, directory)


@pytest.fixture(scope="module")
def tls_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TlsNode]:
    with running_tls_node(tmp_path_factory.mktemp("tls-node"), workers=2) as node:
        yield node
