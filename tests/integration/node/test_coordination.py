"""Leases, shared documents and append streams on a running node: the manual's examples, and what needs a store."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from anvil.client import AsyncClient, Client, LeaseHeld, LeaseLost, StreamSealed
from tests.integration.node.conftest import Node
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import ROOT

WRITERS, CHANGES = 6, 5


@pytest.fixture
def client(module_node: Node) -> Iterator[Client]:
    with Client(*access(module_node)) as connected:
        yield connected


def access(node: Node) -> tuple[str, str, str]:
    given = node.credentials
    return node.description["api_url"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"]


def test_the_examples_of_the_manual(module_node: Node) -> None:
    examples = code_blocks("extensions/coordination.md", "python")
    assert examples
    environment = {**os.environ, **module_node.credentials, "PYTHONPATH": str(ROOT / "client")}
    printed = ""
    for example in examples:
        done = subprocess.run(
            [sys.executable, "-c", example], env=environment, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, "")
        printed += done.stdout
    sealed = ("8 b'ready", "b'ready\\n'", "'2026/app.log' was sealed")
    for expected in ("part-3.parquet", *sealed, "b'a,b\\n' 2026-05.csv"):
        assert expected in printed


def test_only_the_holder_writes(client: Client, module_node: Node) -> None:
    bucket = client.create_bucket("leases")
    first = bucket.acquire_lease("jobs/a", owner="first")
    with pytest.raises(LeaseHeld, match="first"):
        bucket.acquire_lease("jobs/a")
    bucket.put("result", b"1", lease=first)
    assert bucket.renew_lease(first, ttl=60).expires_at > first.expires_at
    bucket.release_lease(first)
    second = bucket.acquire_lease("jobs/a", owner="second")
    assert second.token > first.token
    assert [(lease.name, lease.owner) for lease in bucket.leases("jobs/")] == [("jobs/a", "second")]
    late = [
        lambda: bucket.put("result", b"2", lease=first),
        lambda: bucket.copy("result", "copy", lease=first),
        lambda: bucket.delete("result", lease=first),
        lambda: bucket.update_manifest("result", lambda _: b"2", lease=first),
        lambda: bucket.renew_lease(first),
    ]
    for write in late:
        with pytest.raises(LeaseLost):
            write()
    assert module_node.s3().get_object(Bucket="leases", Key="result")["Body"].read() == b"1"
    assert [found.key for found in bucket.list()] == ["result"]
    bucket.copy("result", "copy", lease=second)
    bucket.delete("result", lease=second)
    assert [found.key for found in bucket.list()] == ["copy"]


@pytest.mark.parametrize("versioning", [False, True])
def test_no_change_of_a_document_is_lost(client: Client, module_node: Node, versioning: bool) -> None:
    bucket = client.create_bucket(f"documents-{versioning}".lower(), versioning=versioning)

    def count(_: int) -> None:
        for _change in range(CHANGES):
            bucket.update_manifest("count", lambda text: str(int(text or 0) + 1).encode(), content_type="text/plain")

    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(count, range(WRITERS)))
    found = module_node.s3().get_object(Bucket=bucket.name, Key="count")
    assert (found["Body"].read(), found["ContentType"]) == (str(WRITERS * CHANGES).encode(), "text/plain")
    with pytest.raises(ValueError, match="at most 1048576"):
        bucket.update_manifest("count", lambda _: b"x" * 1_048_577)


def test_writers_append_while_others_read(client: Client, module_node: Node) -> None:
    bucket = client.create_bucket("logs", exist_ok=True)
    lines = [[f"{writer} {number}\n".encode() for number in range(CHANGES)] for writer in range(WRITERS)]
    bucket.append("all", b"first\n", idempotency_key="once")
    with ThreadPoolExecutor(WRITERS + 1) as threads:
        following = threads.submit(lambda: list(bucket.records("all", follow=True)))
        list(threads.map(lambda some: [bucket.append("all", line) for line in some], lines))
        assert bucket.append("all", b"first\n", idempotency_key="once") == 0
        sealed = bucket.seal("all")
        try:
            followed = b"".join(record.data for record in following.result())
        except StreamSealed:  # it was slower than the seal
            followed = b""
    data = module_node.s3().get_object(Bucket="logs", Key="all")["Body"].read()
    assert sealed.size == len(data)
    assert followed in (data, b"")
    assert sorted(data.splitlines(keepends=True)) == sorted([b"first\n", *(line for some in lines for line in some)])
    for writer, some in enumerate(lines):
        assert [line for line in data.splitlines(keepends=True) if line.startswith(b"%d " % writer)] == some


def test_versions_and_encryption_make_no_difference(client: Client, module_node: Node) -> None:
    """To streams and links: what they are made of is encrypted and kept as anything else, and no version is left."""
    bucket, s3 = client.create_bucket("sealed", versioning=True), module_node.s3()
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(Bucket="sealed", ServerSideEncryptionConfiguration={"Rules": [rule]})
    records = [bytes([number]) * 400_000 for number in range(5)]
    assert [bucket.append("log", data) for data in records] == [400_000 * number for number in range(5)]
    assert [record.data for record in bucket.records("log", offset=800_000)] == records[2:]
    bucket.seal("log")
    assert bucket.seal("log").size == 2_000_000
    bucket.link("latest", "log")
    for key in ("log", "latest"):
        read = s3.get_object(Bucket="sealed", Key=key)
        assert (read["Body"].read(), read["ServerSideEncryption"]) == (b"".join(records), "aws:kms")
    assert bucket.get("latest", offset=-3).read() == b"\4\4\4"
    there = s3.list_object_versions(Bucket="sealed")
    assert "DeleteMarkers" not in there
    assert [found["Key"] for found in there["Versions"]] == ["latest", "log", "log.records/0002000000-000005"]


async def test_a_change_may_wait_for_something(module_node: Node) -> None:
    async with AsyncClient(*access(module_node)) as client:
        bucket = await client.create_bucket("documents-async")
        await bucket.put("other", b"from elsewhere")

        async def change(_: bytes | None) -> bytes:
            return await (await bucket.get("other")).read()

        lease = await bucket.acquire_lease("a")
        await bucket.update_manifest("document", change, lease=lease)
        assert await (await bucket.get("document")).read() == b"from elsewhere"
        assert [held async for held in bucket.leases()] == [lease]
        await bucket.release_lease(lease)
