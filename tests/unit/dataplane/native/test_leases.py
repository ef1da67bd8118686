"""`anvil.v1.LeaseService`: what it refuses, pages, and who may do what."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.principals import Grant
from dataplane.native.v1 import leases_pb2 as messages
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import NativeApi, native_api, refused

Code = grpc.StatusCode


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


def acquiring(name: str, **fields: Any) -> messages.AcquireLeaseRequest:
    return messages.AcquireLeaseRequest(**{"bucket": "photos", "name": name, "ttl_seconds": 30.0, **fields})


async def test_a_lease_from_its_beginning_to_its_end(api: NativeApi) -> None:
    client = api.client()
    lease = await client.AcquireLease(acquiring("jobs/a", owner="Änn's worker"))
    assert (lease.bucket, lease.name, lease.owner) == ("photos", "jobs/a", "Änn's worker")
    assert lease.expires_at.seconds - lease.acquired_at.seconds == 30
    assert await refused(client.AcquireLease(acquiring("jobs/a"))) == (Code.FAILED_PRECONDITION, "LeaseHeld")
    named: Any = {"bucket": "photos", "name": "jobs/a", "token": lease.token}
    renewed = await client.RenewLease(messages.RenewLeaseRequest(**named, ttl_seconds=60))
    assert (renewed.token, renewed.expires_at.seconds - lease.expires_at.seconds) == (lease.token, 30)
    await client.ReleaseLease(messages.ReleaseLeaseRequest(**named))
    await client.ReleaseLease(messages.ReleaseLeaseRequest(**named))
    lost = client.RenewLease(messages.RenewLeaseRequest(**named, ttl_seconds=60))
    assert await refused(lost) == (Code.FAILED_PRECONDITION, "LeaseLost")


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"name": ""}, "InvalidKey"),
        ({"name": "x" * 1025}, "KeyTooLong"),
        ({"name": "_anvil/a"}, "InvalidKey"),
        ({"ttl_seconds": 0.5}, "InvalidArgument"),
        ({"ttl_seconds": 3601}, "InvalidArgument"),
        ({"ttl_seconds": float("nan")}, "InvalidArgument"),
        ({"owner": "x" * 257}, "InvalidArgument"),
        ({"owner": "a\0"}, "InvalidArgument"),
        ({"idempotency_key": "x" * 65}, "InvalidArgument"),
        ({"idempotency_key": "ä"}, "InvalidArgument"),
    ],
)
async def test_what_no_lease_has(api: NativeApi, fields: dict[str, Any], reason: str) -> None:
    request = acquiring(**{"name": "a", **fields})
    assert await refused(api.client().AcquireLease(request)) == (Code.INVALID_ARGUMENT, reason)
    assert not api.leases.leases


async def test_pages_of_leases(api: NativeApi) -> None:
    client = api.client()
    for name in ("jobs/a", "jobs/b", "jobs/c", "other"):
        await client.AcquireLease(acquiring(name))
    found, token = [], ""
    while not found or token:
        request = messages.ListLeasesRequest(bucket="photos", prefix="jobs/", page_size=2, page_token=token)
        page = await client.ListLeases(request)
        found += [lease.name for lease in page.leases]
        token = page.next_page_token
    assert found == ["jobs/a", "jobs/b", "jobs/c"]


async def test_who_may_write_there_may_hold_a_lease(api: NativeApi) -> None:
    api.add_app("WORKER", grants=(Grant("object:write", "photos/jobs/*"),))
    worker, reader = api.client("WORKER"), api.client("READER")
    await worker.AcquireLease(acquiring("jobs/a"))
    refusals = [
        worker.AcquireLease(acquiring("other")),
        reader.AcquireLease(acquiring("open/a")),
        worker.ListLeases(messages.ListLeasesRequest(bucket="photos", prefix="jobs/")),
    ]
    for call in refusals:
        assert await refused(call) == (Code.PERMISSION_DENIED, "AccessDenied")
    await api.set_policy("Deny", "s3:PutObject", "photos/jobs/*")
    assert await refused(worker.AcquireLease(acquiring("jobs/b"))) == (Code.PERMISSION_DENIED, "AccessDenied")
