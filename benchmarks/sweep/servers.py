"""Starts the servers of a sweep, which clients reach through plain HTTP, through TLS, or through Caddy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from benchmarks.bench.peers import Peer, running_peer
from benchmarks.bench.process_cost import settle
from benchmarks.bench.production import with_minio_tls
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from tests.support.node_process import RunningNode, running_node
from tests.support.programs.caddy import caddy
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.tls import Authority, running_tls_node

ANVIL: Final = "anvil"
TRANSPORTS: Final = ("http", "tls", "caddy")
STORES: Final = 6
"""With six drives, Anvil and MinIO both use 4+2."""
WORKERS: Final = 2


@dataclass(frozen=True, slots=True)
class Server:
    target: Target
    folder: Path
    """A place for the files of its clients."""
    authority: Path | None = None
    """The certificate that clients trust, if they use TLS."""
    node: RunningNode | None = None
    """The node, if the server is Anvil."""
    console: Target | None = None
    """The node's port for the REST API. Caddy does not stand before it."""
    issuer: OpenIdIssuer | None = None
    """An OpenID provider from which the node may fetch keys."""

    @property
    def name(self) -> str:
        return self.target.name

    @property
    def url(self) -> str:
        return f"{'https' if self.target.tls else 'http'}://{self.target.host}"


@contextmanager
def running_servers(transport: str, peers: Mapping[Peer, str], folder: Path) -> Iterator[list[Server]]:
    """Run a node and the peers. With `tls`, peers other than MinIO are left out, because they have no TLS."""
    with ExitStack() as stack:
        servers = [stack.enter_context(_anvil(folder / ANVIL, tls=transport == "tls"))]
        for peer, program in peers.items():
            if transport != "tls" or peer.program == "minio":
                servers.append(stack.enter_context(_peer(peer, program, folder / peer.name, tls=transport == "tls")))
        if transport == "caddy":
            servers = [stack.enter_context(_behind_caddy(server)) for server in servers]
        for server in servers:
            settle(server.target.pids, timeout=15, interval=0.3, idle_share=0.2)
        yield servers


@contextmanager
def _anvil(folder: Path, *, tls: bool) -> Iterator[Server]:
    with ExitStack() as stack:
        issuer = stack.enter_context(OpenIdIssuer())
        shape: dict[str, Any] = {
            "stores": STORES,
            "workers": WORKERS,
            "options": {"OIDC_PLAIN_HTTP_ISSUERS": issuer.url},
        }
        secure = stack.enter_context(running_tls_node(folder, **shape)) if tls else None
        node = secure.process if secure else stack.enter_context(running_node(folder, **shape))
        authority, trust = (secure.authority.file, secure.authority.client_context()) if secure else (None, None)
        target = replace(target_of(node, ANVIL, disposable=True), tls=trust)
        yield Server(target, folder, authority, node, replace(target, port=node.admin_port), issuer)


@contextmanager
def _peer(peer: Peer, program: str, folder: Path, *, tls: bool) -> Iterator[Server]:
    secure = replace(peer, start=lambda found, place, nodes: with_minio_tls(peer.start(found, place, nodes), place))
    with running_peer(secure if tls else peer, program, folder) as target:
        yield Server(target, folder, folder / "authority.pem" if tls else None)


@contextmanager
def _behind_caddy(server: Server) -> Iterator[Server]:
    """Let Caddy terminate TLS. It speaks h2c to Anvil, as the manual says, and HTTP/1.1 to the peers."""
    folder = server.folder / "caddy"
    authority = Authority(folder)
    authority.issue(folder)
    with caddy(server.target.port, scheme="h2c" if server.node else "http", certificates=folder) as port:
        target = replace(server.target, port=port, tls=authority.client_context())
        yield replace(server, target=target, authority=authority.file)
