"""Native calls, and new buckets, between regions whose nodes all run in the test's event loop."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import grpc
import pytest

from anvil_http.grpc.region_channels import RegionChannels
from anvil_http.grpc.server import start_grpc
from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import mux_protocol
from anvil_http.tls.handshakes import TlsSettings
from anvil_site.node.features.access.native_forwarding import NativeForwarding
from anvil_site.node.processes.http_servers import HttpServers
from anvil_site.tls.certificate import load_certificate
from anvil_site.tls.directory import read_key_pair
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy
from dataplane.contracts.objects import ObjectAttributes
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.interceptors import native_interceptors
from dataplane.native.services import native_services
from dataplane.native.v1.buckets_pb2 import CreateBucketRequest, GetBucketRequest
from dataplane.native.v1.objects_pb2 import CopyObjectRequest
from dataplane.native.v1.watch_pb2 import WatchRequest
from dataplane.objects.bytes_body import BytesBody
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.watch.watches import WatchManager
from s3gateway.app import S3Gateway
from s3gateway.regions.forwarded_requests import RegionKeys
from s3gateway.regions.receiver import RegionReceiver
from s3gateway.regions.relay import RegionRelay
from s3gateway.regions.relay_header import RelayKeys
from s3gateway.settings import GatewaySettings
from tests.support.gateway import gateway_over
from tests.support.identities import allow, document
from tests.support.native_api import SECRET, Client, NativeApi
from tests.support.requests.asgi_client import exchange
from tests.support.requests.signing import signed
from tests.support.tls import Authority
from tests.support.waiting import PATIENCE_SECONDS

KEYS = RegionKeys("primary", {"primary": bytes(32)})
LIMITS = ListenerLimits(max_streams=16)


class Regions:
    """Regions with one node each. The region `name` has the bucket `in-name`."""

    def __init__(self, folder: Path, stack: AsyncExitStack) -> None:
        self.api, self._folder, self._stack = NativeApi(), folder, stack
        self.gateways: dict[str, S3Gateway] = {}
        self._urls: dict[str, list[str]] = {}
        self._authority = Authority(folder)
        self._authority.issue(folder)

    async def start(self, region: str, scheme: str = "http", watch_limit: int = 100, **options: Any) -> None:
        api, stack, certificate = self.api, self._stack, load_certificate(read_key_pair(self._folder))
        api.directory.add_bucket(f"in-{region}", region=region)
        listening = socket.create_server(("127.0.0.1", 0))
        self._urls[region] = [f"{scheme}://127.0.0.1:{listening.getsockname()[1]}"]
        settings = GatewaySettings(region=region, region_endpoints=self._urls, **options)
        callers = CallAuthenticator(api.directory, SECRET, SYSTEM_CLOCK)
        receiver = RegionReceiver(settings, KEYS, RelayKeys.of(), callers.holder, lambda: certificate.pair.chain)
        relay = await stack.enter_async_context(aclosing(RegionRelay(settings, KEYS)))
        gateway = gateway_over(api.directory, api.objects, settings, relay=relay, receiver=receiver)
        self.gateways[region] = gateway
        watches = WatchManager(api.journal, SECRET, limit=watch_limit)
        services = native_services(
            api.directory,
            SECRET,
            SYSTEM_CLOCK,
            authorizer=gateway.authorizer,
            objects=api.objects,
            watches=watches,
            leases=api.leases,
        )
        server = await start_grpc(self._folder / region, services, native_interceptors())
        stack.push_async_callback(server.stop)
        channels = await stack.enter_async_context(aclosing(RegionChannels(LIMITS)))
        server.bridge.regions = NativeForwarding(receiver, relay, channels, api.directory, watches)
        servers, tls = HttpServers(drain_seconds=1), TlsSettings(lambda: certificate.context, LIMITS)
        servers.add(gateway, listening.detach(), protocol=mux_protocol(LIMITS, server.bridge), tls=tls)
        serving = asyncio.create_task(servers.serve())
        stack.push_async_callback(asyncio.wait, [serving])
        stack.push_async_callback(servers.drain)
        stack.callback(watches.close)
        await servers.started()

    async def client(self, region: str, app: str = "OWNER", *metadata: tuple[str, str], tls: bool = False) -> Client:
        """Return a client with a connection of its own."""
        address = self._urls[region][0].partition("://")[2]
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        channel = (
            grpc.aio.secure_channel(address, grpc.ssl_channel_credentials(self._authority.file.read_bytes()), options)
            if tls
            else grpc.aio.insecure_channel(address, options)
        )
        client: Any = Client(await self._stack.enter_async_context(channel), f"{app}:secret")
        client.metadata += metadata
        return client  # type: ignore[no-any-return]


@pytest.fixture
async def regions(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Regions]:
    async with AsyncExitStack() as stack:
        yield Regions(tmp_path_factory.mktemp("regions"), stack)


async def test_watches_neither_hold_up_other_calls_nor_exceed_their_tenants_share(regions: Regions) -> None:
    await regions.start("far")
    await regions.start("near", watch_limit=40, max_parallel_requests=4)
    async with asyncio.timeout(PATIENCE_SECONDS):
        watches = []
        for _ in range(20):
            watches.append((await regions.client("near")).Watch(WatchRequest(bucket="in-far")))
            assert (await watches[-1].read()).token
        client = await regions.client("near")
        with pytest.raises(grpc.aio.AioRpcError, match=r"RESOURCE_EXHAUSTED(?s:.*)has 20 watches open"):
            await client.Watch(WatchRequest(bucket="in-far")).read()
        for _ in range(3):
            assert (await client.GetBucket(GetBucketRequest(name="in-far"))).region == "far"


@pytest.mark.parametrize("claim", [("x-forwarded-proto", "https"), ("forwarded", "proto=https")])
async def test_a_client_cannot_claim_the_tls_that_a_region_requires(regions: Regions, claim: tuple[str, str]) -> None:
    await regions.start("far", "https", requires_tls=True)
    await regions.start("near")
    request = GetBucketRequest(name="in-far")
    with pytest.raises(grpc.aio.AioRpcError, match="requires TLS"):
        await (await regions.client("near", "OWNER", claim)).GetBucket(request)
    assert (await (await regions.client("near", tls=True)).GetBucket(request)).region == "far"


async def test_a_trusted_proxy_provides_the_tls_that_a_region_requires(regions: Regions) -> None:
    await regions.start("far", "https", requires_tls=True)
    await regions.start("near", trusted_proxies=[ip_network("127.0.0.1")])
    client = await regions.client("near", "OWNER", ("x-forwarded-proto", "https"))
    assert (await client.GetBucket(GetBucketRequest(name="in-far"))).region == "far"


@pytest.mark.parametrize("claim", [("x-forwarded-proto", "https"), ("forwarded", "proto=https")])
@pytest.mark.parametrize("proxy", ["127.0.0.1", "127.0.0.2"])
async def test_a_copy_keeps_tls_on_the_way_to_its_source(regions: Regions, claim: tuple[str, str], proxy: str) -> None:
    await regions.start("source")
    await regions.start("far", "https")
    await regions.start("near", trusted_proxies=[ip_network(proxy)])
    api = regions.api
    await api.objects.put(api.directory.buckets["in-source"], "k", BytesBody(b"data"), ObjectAttributes(owner="acme"))
    request = CopyObjectRequest(source_bucket="in-source", source_key="k", bucket="in-far", key="k")
    await (await regions.client("near")).CopyObject(request)
    with pytest.raises(grpc.aio.AioRpcError, match="'source' has no HTTPS address"):
        await (await regions.client("near", "OWNER", claim)).CopyObject(request)


@pytest.mark.parametrize("interface", ["S3", "native"])
async def test_a_new_bucket_is_authorized_by_its_own_region(regions: Regions, interface: str) -> None:
    for name in ("near", "far", "third"):
        await regions.start(name)
    directory = regions.api.directory
    app = directory.add_app("CONFINED", "secret", grants=())
    policy = document(allow("s3:*", Condition={"StringEquals": {"aws:RequestedRegion": "far"}}))
    principal = replace(app.principal, policies=IdentityPolicies(parse_identity_policy(policy)))
    directory.credentials["CONFINED"] = replace(app, principal=principal)

    async def is_allowed(endpoint: str, region: str) -> bool:
        name = f"{endpoint}-to-{region}"
        if interface == "native":
            client = await regions.client(endpoint, "CONFINED")
            code = await client.CreateBucket(CreateBucketRequest(name=name, region=region)).code()
            assert code in (grpc.StatusCode.OK, grpc.StatusCode.PERMISSION_DENIED)
        else:
            constraint = f"<LocationConstraint>{region}</LocationConstraint>"
            body = f"<CreateBucketConfiguration>{constraint}</CreateBucketConfiguration>".encode()
            request = signed("PUT", f"/{name}", body, access_key="CONFINED", secret_key="secret", region=endpoint)
            assert (await exchange(regions.gateways[endpoint], request, [body])).status in (200, 403)
        return name in directory.buckets

    assert await is_allowed("near", "far")
    assert directory.buckets["near-to-far"].region == "far"
    assert await is_allowed("far", "far")
    for endpoint, region in (("near", "near"), ("near", "third"), ("far", "near"), ("near", "unknown")):
        assert not await is_allowed(endpoint, region)
