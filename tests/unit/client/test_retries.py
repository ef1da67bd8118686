"""Lost connections and answers, refusals for a moment, and what must not be done twice."""

from __future__ import annotations

import asyncio
import io
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

import grpc
import pytest

from anvil.client import (
    Aborted,
    AsyncClient,
    Bucket,
    Client,
    LimitExceeded,
    PermissionDenied,
    PreconditionFailed,
    Unavailable,
)
from dataplane.native.v1.objects_pb2 import PutObjectResponse
from tests.support.doubles.fake_store import SECRET, Failure, FakeStore, fake_store
from tests.support.node_process import ROOT

LARGE = os.urandom(2_500_000)
OVERLOADED = Failure(grpc.StatusCode.RESOURCE_EXHAUSTED, "Overloaded")
FULL = Failure(grpc.StatusCode.RESOURCE_EXHAUSTED, "StorageFull")


def stream(data: bytes) -> Iterator[bytes]:
    yield data


def test_a_put_whose_answer_was_lost_happens_once(photos: Bucket, store: FakeStore) -> None:
    store.fail("PutObject", Failure(unheard=True), Failure(), OVERLOADED)
    assert photos.put("a", io.BytesIO(LARGE), if_absent=True).size == len(LARGE)
    assert len({request.idempotency_key for request in store.requests("PutObject")}) == 1
    assert len(store.requests("PutObject")) == 4
    photos.put("b", b"", if_absent=True)
    photos.put("c", b"", idempotency_key="mine")
    photos.put("d", b"")
    keys = [request.idempotency_key for request in store.requests("PutObject")]
    assert keys[0] != keys[4]
    assert keys[5:] == ["mine", ""]


def test_a_refusal_that_comes_while_the_body_is_sent_keeps_its_reason(photos: Bucket, store: FakeStore) -> None:
    """Many times: it takes a write that fails just after the status has come."""
    for _ in range(300):
        store.fail("PutObject", FULL)
        with pytest.raises(LimitExceeded) as refused:
            photos.put("a", LARGE)
        assert (refused.value.reason, refused.value.request_id) == ("StorageFull", "OF-THE-NODE")


def test_a_stream_is_kept_until_it_was_stored(photos: Bucket, store: FakeStore) -> None:
    """A longer one is not, and comes in parts."""
    store.fail("PutObject", Failure(unheard=True))
    photos.put("a", stream(LARGE))
    assert store.data["a"] == LARGE
    assert len(store.requests("PutObject")) == 2


def test_reads_go_on_where_they_broke_off(photos: Bucket, store: FakeStore) -> None:
    photos.put("a", LARGE)
    store.cuts.extend([1_000_000, 0, 500_000])
    assert photos.get("a", offset=100, length=2_000_000).read() == LARGE[100:2_000_100]
    offsets = [request.offset for request in store.requests("GetObject")]
    assert offsets[0] == 100
    assert offsets[-1] > 1_400_000
    assert offsets == sorted(offsets)


def test_a_read_that_failed_can_be_repeated_without_a_gap(photos: Bucket, store: FakeStore) -> None:
    photos.put("a", LARGE)
    store.cuts.append(1_000_000)
    opened = photos.get("a")
    photos.put("a", LARGE[::-1])
    with pytest.raises(PreconditionFailed):
        opened.read()
    photos.put("a", LARGE)
    assert opened.read() == LARGE


def test_a_read_does_not_go_on_in_another_object(photos: Bucket, store: FakeStore) -> None:
    photos.put("a", LARGE)
    store.cuts.append(1_000_000)
    opened = photos.get("a")
    photos.put("a", LARGE[::-1])
    with pytest.raises(PreconditionFailed):
        opened.read()


def test_batches_go_on_with_what_is_missing(photos: Bucket, store: FakeStore) -> None:
    for key in "abc":
        photos.put(key, key.encode())
    store.cuts.extend([2, 0])
    assert [one.data for one in photos.get_many(["a", "b", "c"])] == [b"a", b"b", b"c"]
    assert [list(request.keys) for request in store.requests("GetObjects")] == [["a", "b", "c"], ["c"], ["c"]]


def test_what_is_not_safe_twice_is_done_once(client: Client, store: FakeStore) -> None:
    photos = client.bucket("photos")
    store.fail("DeleteObject", Failure(unheard=True))
    photos.delete("a")
    assert len(store.requests("DeleteObject")) == 2
    store.fail("DeleteObject", Failure(unheard=True))
    with pytest.raises(Unavailable):
        photos.delete("a", if_etag="1")
    store.fail("CreateBucket", Failure(unheard=True))
    with pytest.raises(Unavailable):
        client.create_bucket("b")
    store.fail("CreateBucket", OVERLOADED)  # refused before anything was done
    client.create_bucket("c")


def test_what_waiting_does_not_change_is_not_repeated(photos: Bucket, store: FakeStore) -> None:
    store.fail("PutObject", FULL)
    with pytest.raises(LimitExceeded, match="StorageFull"):
        photos.put("a", b"")
    assert len(store.requests("PutObject")) == 1


def test_a_deadline_ends_the_attempts(store: FakeStore) -> None:
    store.fail("HeadObject", *[Failure(grpc.StatusCode.ABORTED, "OperationAborted")] * 1000)
    began = time.monotonic()
    with Client(store.url, "app", SECRET, timeout=0.5) as client, pytest.raises(Aborted):
        client.bucket("photos").head("a")
    assert time.monotonic() - began < 5
    assert 2 < len(store.calls) < 20


def test_a_store_that_is_not_there_yet() -> None:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))  # and never listens
        url = f"http://127.0.0.1:{reserved.getsockname()[1]}"
        with Client(url, "app", SECRET, timeout=0.3) as client, pytest.raises(Unavailable, match="refused"):
            client.delete_bucket("photos")


def test_scopes_are_sent_as_tokens_and_renewed(store: FakeStore) -> None:
    with Client(store.url, "app", SECRET, scopes=["object:read|photos/*"]) as client:
        photos = client.bucket("photos")
        photos.put("a", b"")
        photos.head("a")
        assert list(store.requests("GetAccessToken")[0].scopes) == ["object:read|photos/*"]
        store.fail("HeadObject", Failure(grpc.StatusCode.PERMISSION_DENIED, "AccessDenied"))
        with pytest.raises(PermissionDenied):  # the token is new, so another would say the same
            photos.head("a")
    assert store.tokens == 1
    sent = {call.metadata.get("authorization") for call in store.calls}
    assert sent == {None, "Bearer token-1"}


def test_what_authorizes_calls(store: FakeStore) -> None:
    with Client(store.url, "app", SECRET) as client:
        list(client.buckets())
        token = client.access_token(["object:read|photos/*"])
    with Client(store.url, token=token.value) as client:
        list(client.buckets())
    with Client(store.url, "id", "key", session_token="session") as client:
        list(client.buckets())
    metadata = [call.metadata for call in store.calls if call.method == "ListBuckets"]
    sent = [one["authorization"].partition(".")[0] for one in metadata]
    assert sent == ["Bearer app:ANVIL1-HMAC-SHA256", "Bearer token-1", "Bearer id:ANVIL1-HMAC-SHA256"]
    assert SECRET not in repr([call.metadata for call in store.calls]) + repr(store.requests("GetAccessToken"))
    assert metadata[2]["x-amz-security-token"] == "session"


def test_a_signature_is_renewed_before_it_expires(store: FakeStore, monkeypatch: pytest.MonkeyPatch) -> None:
    later = int(time.time()) + 600
    with Client(store.url, "app", SECRET) as client:
        list(client.buckets())
        monkeypatch.setattr(time, "time", lambda: later)
        list(client.buckets())
    assert f".{later}." in store.calls[-1].metadata["authorization"]


def test_many_threads_share_a_client(photos: Bucket) -> None:
    before = threading.active_count()

    def work(name: str) -> None:
        for number in range(20):
            photos.put(f"{name}{number}", name.encode())
            assert photos.get(f"{name}{number}").read() == name.encode()

    threads = [threading.Thread(target=work, args=(name,)) for name in "abcdefgh"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(list(photos.list())) == 160
    assert threading.active_count() <= before + 8  # those of the store in this process, none of the client


def test_a_forked_process_is_told(store: FakeStore) -> None:
    """In a process of its own: forking this one would not do it good."""
    program = f"""
import os
from anvil.client import Client
photos = Client({store.url!r}, "app", {SECRET!r}).bucket("photos")
for key in "ab":  # before and after the client was used here
    if os.fork() == 0:
        try:
            photos.put(key, b"")
        except RuntimeError as error:
            print(error, flush=True)
        os._exit(0)
    os.wait()
    photos.put("c", b"")
"""
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "client")}
    done = subprocess.run([sys.executable, "-c", program], env=environment, capture_output=True, text=True, check=True)
    assert "this process was forked" in done.stdout
    assert sorted(store.data) == ["a", "c"]


def test_downloads_that_nobody_reads_hold_up_no_others(photos: Bucket) -> None:
    photos.put("a", LARGE)
    opened = [photos.get("a") for _ in range(6)]
    for _ in range(20):
        photos.head("a")
    assert all(one.read() == LARGE for one in opened)


def test_a_closed_client_says_so(store: FakeStore) -> None:
    client = Client(store.url, "app", SECRET)
    client.close()
    with pytest.raises(RuntimeError, match="closed"):
        client.bucket("photos").head("a")


def test_an_async_client_outlives_its_loop(store: FakeStore) -> None:
    client = AsyncClient(store.url, "app", SECRET)
    for key in "ab":
        asyncio.run(client.bucket("photos").put(key, b""))
    assert sorted(store.data) == ["a", "b"]


def test_a_copy_may_take_longer_than_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    deadlines = []

    def copy(_store: FakeStore, _request: object, context: grpc.ServicerContext) -> PutObjectResponse:
        deadlines.append(context.time_remaining())
        return PutObjectResponse()

    monkeypatch.setattr(FakeStore, "CopyObject", copy)
    with fake_store() as store, Client(store.url, "app", SECRET, timeout=10) as client:
        client.bucket("photos").copy("a", "b")
    assert deadlines[0] > 500
