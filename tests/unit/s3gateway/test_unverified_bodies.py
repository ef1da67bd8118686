"""Bodies that arrive before their signature can be verified take neither others' memory nor their request slots."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dataplane.errors import Overloaded
from s3gateway.admission.inflight import InflightLimits, InflightRequests
from s3gateway.http.request import S3Request
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.gateway import gateway_over
from tests.support.requests.asgi_client import Exchange, exchange
from tests.support.requests.signing import ACCESS_KEY, HOST, SECRET_KEY, signed
from tests.support.waiting import until

MIB = 1 << 20
APIS = [
    ("iam", "/"),
    ("sts", "/"),
    ("s3vectors", "/PutVectors"),
    ("s3", "/minio/admin/v3/add-user"),
    ("s3tables", "/_iceberg/v1/bucket/namespaces"),
]
BODY = b" " * 200_000


def call(service: str, path: str, body: bytes = BODY, key: str = ACCESS_KEY, secret: str = SECRET_KEY) -> S3Request:
    request = AWSRequest("POST", f"http://{HOST}{path}", {"Host": HOST}, body)
    SigV4Auth(Credentials(key, secret), service, "us-east-1").add_auth(request)
    headers = {name.lower().encode(): str(value).encode() for name, value in request.headers.items()}
    return S3Request("POST", path.encode(), b"", {**headers, b"content-length": b"%d" % len(body)})


class Worker:
    """A gateway with 16 slots and 3 MiB of memory. No request gets as far as the stores behind its APIs."""

    def __init__(self) -> None:
        directory = MemoryDirectory()
        directory.add_app(ACCESS_KEY, SECRET_KEY)
        directory.add_app("OTHER", SECRET_KEY, tenant_id=2, tenant_name="other")
        self.gateway = gateway_over(
            directory,
            None,
            GatewaySettings(max_parallel_requests=16, transfer_memory_bytes=3 * MIB, admission_timeout_seconds=60),
            accounts=SimpleNamespace(has_admin_route=lambda *_: True),
            vectors=object(),
            tables=SimpleNamespace(jwt_secret="secret"),
        )
        self.tasks: list[asyncio.Task[None]] = []

    def start(self, one: Exchange) -> Exchange:
        self.tasks.append(asyncio.create_task(self.gateway(one.scope, one.receive, one.send)))
        return one


@pytest.fixture
async def worker() -> AsyncIterator[Worker]:
    worker = Worker()
    yield worker
    for task in worker.tasks:
        task.cancel()
    await asyncio.gather(*worker.tasks, return_exceptions=True)
    assert worker.gateway.transfer_memory_bytes == 0


@pytest.mark.parametrize(("service", "path"), APIS)
async def test_an_unknown_key_is_refused_before_its_body_is_read(worker: Worker, service: str, path: str) -> None:
    request = call(service, path, key="UNKNOWN")
    request.headers = {**request.headers, b"expect": b"100-continue"}
    one = worker.start(Exchange(request, [BODY]))
    await worker.tasks[0]
    assert (one.reply.status, one.received) == (401 if service == "s3tables" else 403, 0)


@pytest.mark.parametrize(("service", "path"), APIS)
async def test_slow_bodies_leave_room_for_another_tenant(worker: Worker, service: str, path: str) -> None:
    slow = [worker.start(Exchange(call(service, path, secret="guessed"), [BODY[1:]], stalls=True)) for _ in range(20)]
    await until(lambda: worker.gateway.requests_in_flight == len(slow))
    assert worker.gateway.transfer_memory_bytes == 2 * len(BODY)
    reply = await exchange(worker.gateway, call(service, path, key="OTHER", secret="wrong"), [BODY])
    assert reply.status in (401, 403) and b"signature" in reply.body, "its body was received and checked"
    assert (await exchange(worker.gateway, signed("GET", "/missing/k"))).error == "NoSuchBucket"


@pytest.mark.parametrize("has_length", [True, False])
async def test_bodies_that_do_not_fit_together_take_turns(worker: Worker, has_length: bool) -> None:
    pieces = [b" " * 100_000] * 9
    request = call("s3vectors", "/PutVectors", b"".join(pieces))
    if not has_length:
        request.headers = {**request.headers, b"transfer-encoding": b"chunked"}
        del request.headers[b"content-length"]
    replies = await asyncio.gather(*(exchange(worker.gateway, request, pieces) for _ in range(6)))
    assert all(b"it is not JSON" in reply.body for reply in replies)


async def test_requests_that_enlarge_their_reservations_do_not_all_wait_for_each_other() -> None:
    flights, started = InflightRequests(InflightLimits(wait_seconds=3600)), asyncio.Barrier(4)

    async def request() -> bool:
        flight = flights.enter()
        try:
            await flight.hold(40 * MIB)
            await started.wait()
            await flight.hold(40 * MIB)
            assert flights.reserved_bytes <= 168 * MIB, "every step counts towards the app's share"
        except Overloaded:
            return False
        finally:
            flights.leave(flight)
        return True

    async with asyncio.timeout(60):
        assert any(await asyncio.gather(*(request() for _ in range(4))))
