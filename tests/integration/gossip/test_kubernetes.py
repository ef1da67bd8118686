"""Nodes in pods ask Kubernetes for the others, and whether they are still needed: a real HTTPS server answers."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from control.services.topology.stateful_sets import is_scaled_down
from dataplane.errors import InvalidArgument
from gossip.addresses import ClusterAddress
from gossip.discovery import kubernetes
from gossip.discovery.kubernetes import KubernetesDiscovery
from gossip.discovery.kubernetes_api import MAX_RESPONSE_BYTES, KubernetesApi, KubernetesApiError
from tests.support.programs.certificates import make_certificate
from tests.support.waiting import until

PATH = "/apis/discovery.k8s.io/v1/namespaces/storage/endpointslices"
SELECTOR = "kubernetes.io/service-name=anvil-nodes"


def endpoint(*addresses: str, ready: bool = True) -> dict[str, Any]:
    return {"addresses": list(addresses), "conditions": {"ready": ready, "serving": ready, "terminating": False}}


class Api:
    """What it answers is up to `slices`, `status` and `token`; `account` is where a pod has its service account."""

    def __init__(self, account: Path) -> None:
        self.account = account
        self.slices: Any = []
        self.status = 200
        self.token = "first"
        self.selectors: list[str] = []
        self.stateful_set: dict[str, Any] = {"metadata": {}, "spec": {"replicas": 3}}
        self.environment: dict[str, str] = {}
        (account / "namespace").write_text("storage")
        (account / "token").write_text("first\n")

    async def answer(self, request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Bearer {self.token}":
            return web.Response(status=401)
        self.selectors.append(request.query["labelSelector"])
        begin, limit = int(request.query.get("continue", 0)), int(request.query["limit"])
        items = self.slices[begin : begin + limit] if isinstance(self.slices, list) else self.slices
        more = str(begin + limit) if len(self.slices) > begin + limit and items is not self.slices else ""
        document = {"kind": "EndpointSliceList", "metadata": {"continue": more}, "items": items}
        return web.json_response(document, status=self.status)

    async def answer_stateful_set(self, _: web.Request) -> web.Response:
        return web.json_response(self.stateful_set, status=self.status)

    def source(self) -> KubernetesDiscovery:
        return KubernetesDiscovery(SELECTOR, 7443, self.environment, self.account)


@pytest.fixture(params=["127.0.0.1", "::1"])
async def api(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Api]:
    crt, key = make_certificate(tmp_path)
    crt.rename(tmp_path / "ca.crt")
    api = Api(tmp_path)
    application = web.Application()
    application.router.add_get(PATH, api.answer)
    application.router.add_get("/apis/apps/v1/namespaces/storage/statefulsets/anvil", api.answer_stateful_set)
    runner = web.AppRunner(application)
    await runner.setup()
    listening = socket.create_server(
        (request.param, 0), family=socket.AF_INET6 if ":" in request.param else socket.AF_INET
    )
    identity = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    identity.load_cert_chain(tmp_path / "ca.crt", key)
    await web.SockSite(runner, listening, ssl_context=identity).start()
    port = listening.getsockname()[1]
    api.environment = {"KUBERNETES_SERVICE_HOST": request.param, "KUBERNETES_SERVICE_PORT": str(port)}
    yield api
    await runner.cleanup()


async def test_all_pods_of_the_service_are_found(api: Api) -> None:
    api.slices = [
        {"addressType": "IPv4", "endpoints": [endpoint("10.1.0.4"), endpoint("10.1.0.5", ready=False)]},
        {"addressType": "IPv6", "endpoints": [endpoint("fd00::4")]},
        {"addressType": "FQDN", "endpoints": [endpoint("by.hand.example"), {"addresses": None}]},
        {"addressType": "IPv4", "endpoints": None},
    ]
    found = await api.source().look()
    assert list(map(str, found)) == [
        "/ip4/10.1.0.4/udp/7443/quic-v1",
        "/ip4/10.1.0.5/udp/7443/quic-v1",
        "/ip6/fd00::4/udp/7443/quic-v1",
    ]
    assert api.selectors == [SELECTOR]


async def test_a_list_of_many_slices_is_read_to_its_end(api: Api) -> None:
    api.slices = [{"endpoints": [endpoint(f"10.1.0.{number}")]} for number in range(25)]
    assert len(await api.source().look()) == 25
    assert len(api.selectors) == 3


async def test_what_changes_is_noticed_with_a_token_that_changes_too(
    api: Api, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(kubernetes, "INITIAL_POLL_SECONDS", 0.01)
    monkeypatch.setattr(kubernetes, "MAX_POLL_SECONDS", 0.01)
    source, woken = api.source(), []
    running = asyncio.create_task(source.run(lambda: woken.append(source())))
    try:
        api.slices = [{"endpoints": [endpoint("10.1.0.4")]}]
        await until(lambda: len(woken) == 1, "the first is found")
        api.token = "second"
        await until(lambda: "answered 401" in _reasons(caplog), "the old token is refused")
        assert source() == (ClusterAddress("ip4", "10.1.0.4", 7443),), "what was found stays"
        api.slices = [{"endpoints": [endpoint("10.1.0.4"), endpoint("10.1.0.5")]}]
        (api.account / "token").write_text("second\n")
        await until(lambda: len(woken) == 2, "the second is found")
        assert len(source()) == 2
    finally:
        running.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await running
    assert len([record for record in caplog.records if record.levelno == logging.WARNING]) == 1, "once, not each time"


def _reasons(caplog: pytest.LogCaptureFixture) -> str:
    return " ".join(str(record.__dict__.get("reason")) for record in caplog.records)


def forbidden(api: Api) -> None:
    api.status = 403


def too_much(api: Api) -> None:
    api.slices = ["x" * (MAX_RESPONSE_BYTES + 1)]


def nothing_matches(api: Api) -> None:
    api.slices = []


def another_authority(api: Api) -> None:
    (api.account / "other").mkdir()
    crt, _ = make_certificate(api.account / "other")
    crt.rename(api.account / "ca.crt")


def no_account(api: Api) -> None:
    (api.account / "token").unlink()


def no_pod(api: Api) -> None:
    api.environment.clear()


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (forbidden, "has no permission to list endpointslices in the namespace 'storage'"),
        (too_much, "exceeds 8,388,608 bytes"),
        (nothing_matches, "no EndpointSlice in the namespace 'storage' has the labels 'kubernetes.io/service-name="),
        (another_authority, "certificate verify failed"),
        (no_account, "token"),
        (no_pod, "KUBERNETES_SERVICE_HOST is not set"),
    ],
)
async def test_it_says_why_it_cannot_ask(api: Api, spoil: Callable[[Api], None], reason: str) -> None:
    spoil(api)
    with pytest.raises(KubernetesApiError, match=reason):
        await api.source().look()


@pytest.mark.parametrize(
    ("changes", "pod", "ends"),
    [
        ({}, "anvil-2", False),
        ({}, "anvil-3", True),
        ({"ordinals": {"start": 5}}, "anvil-7", False),
        ({"ordinals": {"start": 5}}, "anvil-8", True),
        ({"replicas": 0}, "anvil-0", False),
    ],
    ids=["restarted", "one less", "numbered from five", "numbered from five, one less", "all stopped"],
)
async def test_a_pod_that_ends_for_good_is_told_from_one_that_restarts(
    api: Api, changes: dict[str, Any], pod: str, ends: bool
) -> None:
    api.stateful_set["spec"].update(changes)
    asked = KubernetesApi(api.environment, api.account)
    assert await asyncio.to_thread(is_scaled_down, asked, "anvil", pod) is ends
    api.stateful_set["metadata"]["deletionTimestamp"] = "2026-01-31T12:00:00Z"
    assert not await asyncio.to_thread(is_scaled_down, asked, "anvil", pod), "all go: nobody could take the shards"


async def test_only_pods_of_the_set_are_asked_about(api: Api) -> None:
    asked = KubernetesApi(api.environment, api.account)
    with pytest.raises(InvalidArgument, match="pods of the StatefulSet anvil are called anvil-0"):
        await asyncio.to_thread(is_scaled_down, asked, "anvil", "other-1")
    api.status = 403
    with pytest.raises(KubernetesApiError, match="has no permission to get statefulsets in the namespace 'storage'"):
        await asyncio.to_thread(is_scaled_down, asked, "anvil", "anvil-1")
