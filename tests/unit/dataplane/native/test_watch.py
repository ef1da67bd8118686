"""WatchService on a real gRPC server in the test's own loop, over a journal in memory."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.errors import AccessDenied
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest as WantedCall
from dataplane.native.authorizer import WatchScope
from dataplane.native.servicers.watch import WatchServicer
from dataplane.native.services import NativeService
from dataplane.native.v1 import watch_pb2_grpc
from dataplane.native.v1.watch_pb2 import WatchRequest, WatchResponse
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.watch import feed
from dataplane.watch import watches as watches_module
from dataplane.watch.watches import WatchManager
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_journal import BUCKETS, START, MemoryJournal
from tests.support.grpc_servers import ServeGrpc
from tests.support.waiting import until

BUCKET = BUCKETS[0]
CREDENTIAL = (("authorization", "Bearer AKID:secret"),)


class Rules:
    """Lets callers list one prefix, until it does not."""

    def __init__(self) -> None:
        self.prefix: str | None = ""

    async def watch(self, wanted: WantedCall) -> WatchScope:
        if self.prefix is None or not wanted.query["prefix"].startswith(self.prefix):
            raise AccessDenied
        assert (wanted.operation, wanted.bucket) == ("ListenNotification", BUCKET.name)
        return WatchScope(BUCKET, TwoObjects())


class TwoObjects:
    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        """Each on a page of its own."""
        key, following = ("a/1", "a/1") if not after else ("a/2", None)
        return ObjectPage((ListedObject(key, 5, "etag", START),), (), following)


class Node:
    """A server with a `stub` for it. `limit`: how many watches it allows, half of them for one tenant."""

    def __init__(self, journal: MemoryJournal, limit: int) -> None:
        self.rules = Rules()
        self.watches = WatchManager(journal, "secret", limit=limit)
        self.stub: Any = None

    def watch(self, **wanted: Any) -> Any:
        return self.stub.Watch(WatchRequest(bucket=BUCKET.name, **wanted), metadata=CREDENTIAL, timeout=60)


@pytest.fixture
def journal() -> MemoryJournal:
    return MemoryJournal()


@pytest.fixture
def start(
    journal: MemoryJournal, tmp_path: Path, serve_grpc: ServeGrpc, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., Any]:
    monkeypatch.setattr(feed, "IDLE_SECONDS", 0.001)
    directory = MemoryDirectory()
    directory.add_app("AKID", "secret")

    @asynccontextmanager
    async def started(limit: int = 10) -> AsyncIterator[Node]:
        node = Node(journal, limit)
        callers = CallAuthenticator(directory, "a secret of more than thirty-two bytes", SYSTEM_CLOCK)
        servicer = WatchServicer(callers, node.rules, node.watches)  # type: ignore[arg-type]
        add_to = partial(watch_pb2_grpc.add_WatchServiceServicer_to_server, servicer)
        async with serve_grpc(tmp_path, [NativeService("anvil.v1.WatchService", add_to)]) as channel:
            node.stub = watch_pb2_grpc.WatchServiceStub(channel)
            yield node

    return started


async def refused(call: Any) -> grpc.aio.AioRpcError:
    """What ends the call, whatever it says before."""
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        while await call.read() is not grpc.aio.EOF:
            pass
    return caught.value


async def test_changes_and_tokens(start: Callable[..., Any], journal: MemoryJournal) -> None:
    async with start() as node:
        call = node.watch(prefix="a/")
        beginning: WatchResponse = await call.read()
        assert beginning.token
        assert not beginning.changes
        journal.commit(BUCKET.id, "a/1")
        journal.commit(BUCKET.id, "b/1")
        journal.commit(BUCKET.id, "a/1", JournalKind.DELETE)
        for _ in range(2):
            changes = []
            while len(changes) < 2:
                changes += (await call.read()).changes
            assert [(each.event, each.key, each.size) for each in changes] == [
                ("s3:ObjectCreated:Put", "a/1", 5),
                ("s3:ObjectRemoved:Delete", "a/1", 0),
            ]
            call.cancel()
            call = node.watch(prefix="a/", after=beginning.token)


async def test_first_what_there_is(start: Callable[..., Any]) -> None:
    async with start() as node:
        call = node.watch(initial=True)
        replies = [await call.read() for _ in range(3)]
        assert [[each.key for each in reply.existing] for reply in replies] == [["a/1"], ["a/2"], []]
        assert [bool(reply.token) for reply in replies] == [False, False, True]


async def test_an_expired_token_comes_with_the_oldest_valid_one(
    start: Callable[..., Any], journal: MemoryJournal
) -> None:
    async with start() as node:
        token = (await node.watch().read()).token
        journal.commit(BUCKET.id, "lost")
        journal.epoch = "restored"
        error = await refused(node.watch(after=token))
        assert error.code() is grpc.StatusCode.OUT_OF_RANGE
        trailers = dict(error.trailing_metadata())
        assert trailers["anvil-error"] == "WatchCursorExpired"
        assert trailers["x-request-id"]
        call = node.watch(after=trailers["anvil-oldest-token"])
        assert [await call.read() for _ in range(2)][-1].changes[0].key == "lost"


async def test_a_cancelled_call_frees_its_watch(start: Callable[..., Any]) -> None:
    async with start(limit=4) as node:
        for _ in range(3):
            open_calls = [node.watch() for _ in range(2)]
            for call in open_calls:
                assert (await call.read()).token
            assert (await refused(node.watch())).code() is grpc.StatusCode.RESOURCE_EXHAUSTED
            for call in open_calls:
                call.cancel()
            await until(lambda: not node.watches.count, "the watches to be free")


async def test_permissions_are_asked_for_again(
    start: Callable[..., Any], journal: MemoryJournal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches_module, "REAUTHORIZE_SECONDS", 0)
    async with start() as node:
        node.rules.prefix = "a/"
        assert (await refused(node.watch())).code() is grpc.StatusCode.PERMISSION_DENIED
        call = node.watch(prefix="a/")
        assert (await call.read()).token
        node.rules.prefix = None
        journal.commit(BUCKET.id, "a/1")
        assert (await refused(call)).code() is grpc.StatusCode.PERMISSION_DENIED


async def test_the_first_listing_ends_when_the_permission_does(
    start: Callable[..., Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches_module, "REAUTHORIZE_SECONDS", 0)
    async with start() as node:
        list_objects = TwoObjects.list_objects

        async def withdrawing(*arguments: Any, **options: Any) -> ObjectPage:
            node.rules.prefix = None if options["after"] else ""
            return await list_objects(*arguments, **options)

        monkeypatch.setattr(TwoObjects, "list_objects", withdrawing)
        call = node.watch(initial=True)
        assert [each.key for each in (await call.read()).existing] == ["a/1"]
        with pytest.raises(grpc.aio.AioRpcError) as ended:
            await call.read()
        assert ended.value.code() is grpc.StatusCode.PERMISSION_DENIED


def test_a_quiet_watch_notices_a_withdrawn_permission_within_a_minute() -> None:
    """It wakes every `QUIET_SECONDS`, and a change of permissions takes a second to reach it."""
    assert watches_module.REAUTHORIZE_SECONDS + watches_module.HEARTBEAT_SECONDS + 1 < 60


async def test_nobody_watches_without_a_credential(start: Callable[..., Any]) -> None:
    async with start() as node:
        error = await refused(node.stub.Watch(WatchRequest(bucket=BUCKET.name)))
        assert error.code() is grpc.StatusCode.UNAUTHENTICATED


@pytest.mark.parametrize("wrong", [{"after": "no token"}, {"events": ["ObjectCreated"]}])
async def test_what_makes_no_sense(start: Callable[..., Any], wrong: dict[str, Any]) -> None:
    async with start() as node:
        assert (await refused(node.watch(**wrong))).code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_a_node_that_stops_sends_its_watches_elsewhere(start: Callable[..., Any]) -> None:
    async with start() as node:
        call = node.watch()
        assert (await call.read()).token
        node.watches.close()
        assert (await refused(call)).code() is grpc.StatusCode.UNAVAILABLE
        assert (await refused(node.watch())).code() is grpc.StatusCode.UNAVAILABLE
