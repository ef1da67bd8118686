"""Two MinIO servers in network namespaces, joined by MinIO's site replication."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.cluster.network import Host, Network, why_not_isolated
from tests.support.programs.other_stores import minio_server, program
from tests.support.s3_node import App
from tests.support.tls import Authority

_DRIVES = ("disk1", "disk2", "disk3", "disk4")


class MinioSite(NamedTuple):
    host: Host
    app: App


@contextmanager
def minio_sites(directory: Path, round_trip_seconds: float) -> Iterator[tuple[Network, MinioSite, MinioSite]]:
    """Yield two sites that serve HTTPS from four drives each, with the calling thread on their network."""
    if reason := why_not_isolated():
        pytest.skip(reason)
    with ExitStack() as stack:
        network, authority, sites = Network(), Authority(directory), []
        stack.callback(network.close)
        environment = {"HOME": str(directory), "SSL_CERT_FILE": str(authority.file)}
        for name in ("home", "europe"):
            host = network.host(name)
            authority.trust_in(directory / name / ".minio" / "certs")
            with host.entered():
                server = minio_server(directory / name, None, authority, drives=_DRIVES, address=host.address)
                store = stack.enter_context(server)
            app = App(store.url, store.region, store.access_key, store.secret_key, tls=authority.client_context())
            environment[f"MC_HOST_{name}"] = app.url.replace("//", f"//{app.access_key}:{app.secret_key}@")
            sites.append(MinioSite(host, app))
        home, europe = sites
        stack.enter_context(network.delayed(europe.host, [home.host], round_trip_seconds))
        stack.enter_context(network.host("clients").entered())
        command = [program("mc"), "admin", "replicate", "add", "home", "europe"]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=120)
        assert not done.returncode, done.stdout + done.stderr
        yield network, home, europe
