"""Counts function calls and SQL statements per request. Unlike timings, these do not depend on the machine's load.

The gateway and an engine with six stores run in one process, with metadata in PostgreSQL. Every call from Anvil's code
to a Python or built-in function is attributed to the caller's folder. Calls within native code are not counted.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import psycopg

from dataplane.metadata.database.direct_statements import DirectStatements
from dataplane.metadata.store import MetadataStore
from dataplane.transport.local import LocalLimits
from s3gateway.app import S3Gateway
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.engine import make_stores, running_engine
from tests.support.metadata import make_bucket
from tests.support.node_process import ROOT
from tests.support.requests.asgi_client import exchange
from tests.support.requests.signing import ACCESS_KEY, SECRET_KEY, signed

PACKAGES = ("anvil_cli", "anvil_durability", "anvil_http", "anvil_site", "control", "s3gateway", "dataplane", "gossip")
WARM_UP = 2
REPEATS = 6
"""The cheapest repetition is reported, because background work sometimes overlaps a request."""
PIECE_BYTES = 64 << 10
STORES = 6
STATEMENTS = (psycopg.AsyncCursor.execute.__code__, DirectStatements.rows.__code__)


@dataclass(frozen=True, slots=True)
class Cost:
    statements: int
    calls: dict[str, int]
    """The call counts, keyed by the calling function's folder."""

    @property
    def total(self) -> int:
        return sum(self.calls.values())


class CallCounter:
    """Counts calls during `record`, in the current thread and in threads started inside `installed`."""

    def __init__(self) -> None:
        self._places: dict[CodeType, str | None] = {}
        self._seen: list[str] = []
        self._recording = False

    @contextmanager
    def installed(self) -> Iterator[None]:
        threading.setprofile(self._event)
        sys.setprofile(self._event)
        try:
            yield
        finally:
            sys.setprofile(None)
            threading.setprofile(None)  # type: ignore[arg-type] # None is documented as valid.

    async def record(self, request: Callable[[], Any]) -> Cost:
        self._seen = []
        self._recording = True
        try:
            await request()
        finally:
            self._recording = False
        calls = Counter(self._seen)
        return Cost(calls.pop("", 0), dict(calls))

    def _event(self, frame: FrameType, event: str, _argument: object) -> None:
        if not self._recording:
            return
        if event == "c_call":
            caller: FrameType | None = frame
        elif event == "call" and _begins(frame):
            if frame.f_code in STATEMENTS:
                self._seen.append("")
            caller = frame.f_back
        else:
            return
        if caller is not None and (place := self._place(caller.f_code)) is not None:
            self._seen.append(place)

    def _place(self, code: CodeType) -> str | None:
        if code not in self._places:
            path = Path(code.co_filename)
            own = path.is_relative_to(ROOT) and path.relative_to(ROOT).parts[0] in PACKAGES
            self._places[code] = path.relative_to(ROOT).parent.as_posix() if own else None
        return self._places[code]


def _begins(frame: FrameType) -> bool:
    """Return whether a `call` event starts a function. A resumed coroutine triggers the same event."""
    return frame.f_code.co_code[frame.f_lasti + 1] & 3 == 0


@asynccontextmanager
async def gateway(regional_url: str, folder: Path) -> AsyncIterator[S3Gateway]:
    """Yield a gateway with real stores and a regional database. The global database is an in-memory fake."""
    directory = MemoryDirectory()
    directory.add_app(ACCESS_KEY, SECRET_KEY)
    bucket = make_bucket(regional_url)
    directory.buckets["bucket"] = replace(bucket, name="bucket", tenant_id=1, tenant_name="acme", region="us-east-1")
    metadata = MetadataStore(regional_url)
    await metadata.open()
    try:
        async with running_engine(folder, metadata, stores=make_stores(folder, STORES, limits=LocalLimits())) as engine:
            yield S3Gateway(GatewayServices(directory, engine.objects, GatewaySettings()))
    finally:
        await metadata.close()


async def measure(regional_url: str, folder: Path) -> dict[str, Cost]:
    """Return the cost of each kind of request."""
    counter = CallCounter()
    found: dict[str, Cost] = {}
    with counter.installed():
        async with gateway(regional_url, folder) as app:

            async def measured(name: str, method: str, target: str, body: bytes = b"") -> None:
                costs = []
                for number in range(WARM_UP + REPEATS):
                    request = signed(method, target.format(number), body)
                    pieces = [body[start : start + PIECE_BYTES] for start in range(0, len(body), PIECE_BYTES)]

                    async def one(request: Any = request, pieces: list[bytes] = pieces) -> None:
                        reply = await exchange(app, request, pieces)
                        assert reply.status in {200, 204}, reply.body

                    costs.append(await counter.record(one))
                    await asyncio.sleep(0)
                found[name] = min(costs[WARM_UP:], key=lambda cost: (cost.statements, cost.total))

            small, large = bytes(1 << 10), bytes(1 << 20)
            await measured("PUT 1 KiB", "PUT", "/bucket/small/{}", small)
            await measured("GET 1 KiB", "GET", "/bucket/small/{}")
            await measured("HEAD", "HEAD", "/bucket/small/{}")
            await measured("LIST of 8 keys", "GET", "/bucket?list-type=2&prefix=small%2F")
            await measured("DELETE", "DELETE", "/bucket/small/{}")
            await measured("PUT 1 MiB", "PUT", "/bucket/large/{}", large)
            await measured("GET 1 MiB", "GET", "/bucket/large/{}")
    return found
