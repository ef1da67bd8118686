"""Creates the services with which a worker forwards requests to other regions, and accepts theirs."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from typing import NamedTuple

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from anvil_site.region_calls.client import RegionCallClient
from anvil_site.tls.reloading import CertificateReloader
from dataplane.native.authentication import CallAuthenticator
from dataplane.ports import Directory
from dataplane.runtime.clock import SYSTEM_CLOCK
from s3gateway.regions.forwarded_requests import RegionKeys
from s3gateway.regions.receiver import RegionReceiver
from s3gateway.regions.relay import RegionRelay
from s3gateway.regions.relay_header import RelayKeys
from s3gateway.settings import GatewaySettings


class Forwarding(NamedTuple):
    settings: GatewaySettings
    receiver: RegionReceiver
    relay: RegionRelay | None
    """None if clients are redirected."""
    calls: RegionCallClient
    """Sends the work of the console and the REST API to other regions."""


@asynccontextmanager
async def open_forwarding(
    options: Options, settings: GatewaySettings, engine: Engine, directory: Directory, tls: CertificateReloader | None
) -> AsyncIterator[Forwarding]:
    keys, outdated_keys = RegionKeys(*options.secret_keys), RelayKeys.of(*engine.secrets.accepted)
    engine.secrets.subscribe(outdated_keys.replace)
    assert options.jwt_secret is not None  # The secret is either configured or generated.
    callers = CallAuthenticator(directory, options.jwt_secret, SYSTEM_CLOCK)
    receiver = RegionReceiver(
        settings, keys, outdated_keys, callers.holder, lambda: "" if tls is None else tls.current.pair.chain
    )
    # A node of 0.4.0 with another cluster secret can take this node for the client, so the operator must opt in.
    reaches_outdated = options.cross_region == "proxy" and bool(outdated_keys.keys)
    async with AsyncExitStack() as stack:
        relay = None
        if options.cross_region != "redirect":
            relay = RegionRelay(settings, keys, outdated_keys if reaches_outdated else None)
            stack.push_async_callback(relay.aclose)
        calls = RegionCallClient(settings, options.secret_keys, lambda name: relay is not None and relay.reaches(name))
        async with aclosing(calls):
            yield Forwarding(settings, receiver, relay, calls)
