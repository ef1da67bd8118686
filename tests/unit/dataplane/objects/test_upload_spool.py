"""Slow uploads release their memory, and keep their data if the spool's drive fills up."""

from __future__ import annotations

import asyncio
import io
import random
import shutil
import tempfile
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from dataplane.contracts.tenant_limits import Quota
from dataplane.errors import Overloaded
from dataplane.objects.upload_spool import SPARE_BYTES, UploadReceiver
from dataplane.ports import Body
from dataplane.runtime.transfer_memory import TransferBudget, TransferMemory
from dataplane.transport.local import LocalTransport
from dataplane.usage.quotas import QuotaReservation
from tests.support.crashes.damaged_node import can_mount, small_drive
from tests.support.engine import MemoryBody, make_stores

CONTENT = random.Random(1).randbytes(450_000)


class StallingBody(MemoryBody):
    """Holds a whole budget, and stalls after its first piece until another transfer has had that budget."""

    def __init__(self) -> None:
        super().__init__(CONTENT, announced=False)
        budget = TransferBudget("tests", 1, wait_seconds=10)
        self.memory = TransferMemory(budget, budget.try_take(1))

    async def pieces(self) -> AsyncIterator[bytes]:
        pieces, budget = super().pieces(), self.memory.budget
        yield await anext(pieces)
        budget.give(await budget.take(1))
        async for piece in pieces:
            yield piece


class SmallFile(io.BytesIO):
    def write(self, data: bytes) -> int:
        return super().write(data[: 250_000 - self.tell()])


async def receive(body: Body, root: Path) -> bytes:
    transport = make_stores(root, 1).transport
    try:
        receiver = UploadReceiver(body.pieces(), getattr(body, "memory", None), transport.spool_drive)
        await receiver.fill(len(CONTENT) + 1)
        return receiver.buffer.pop_all()
    finally:
        transport.close()


async def test_an_upload_of_unknown_length_is_spooled_under_a_quota(tmp_path: Path) -> None:
    reservation = QuotaReservation([(AsyncMock(), Quota())], 1, 0)
    assert await receive(reservation.bounded(StallingBody()), tmp_path) == CONTENT


async def test_a_short_write_loses_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **_: SmallFile())
    assert await receive(StallingBody(), tmp_path) == CONTENT


@pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
async def test_uploads_beyond_the_room_on_the_drive_and_half_of_the_memory_are_refused(tmp_path: Path) -> None:
    budget, may_end = TransferBudget("tests", 4), asyncio.Event()

    async def pieces() -> AsyncIterator[bytes]:
        yield CONTENT
        await may_end.wait()
        yield b"end"

    async def upload(transport: LocalTransport) -> bytes:
        memory = TransferMemory(budget, await budget.take(1))
        try:
            receiver = UploadReceiver(pieces(), memory, transport.spool_drive)
            await receiver.fill(2 * len(CONTENT))
            return receiver.buffer.pop_all()
        finally:
            memory.release()

    with small_drive(tmp_path, mib=(SPARE_BYTES >> 20) + 8), closing(make_stores(tmp_path, 1).transport) as transport:
        uploads = asyncio.gather(*(upload(transport) for _ in range(40)), return_exceptions=True)
        await asyncio.sleep(0)
        async with asyncio.timeout(60):
            await budget.take(1)  # Another transfer gets its turn after all of them.
        assert shutil.disk_usage(tmp_path).free >= SPARE_BYTES - len(CONTENT) * 2
        may_end.set()
        outcomes = await uploads
    stored = outcomes.count(CONTENT + b"end")
    assert 10 < stored < 25
    assert sum(isinstance(outcome, Overloaded) for outcome in outcomes) == 40 - stored
    assert budget.unspooled_bytes == 0
