"""Slow uploads release their memory, and keep their data if the spool's drive fills up."""

from __future__ import annotations

import io
import random
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from dataplane.contracts.tenant_limits import Quota
from dataplane.objects.upload_spool import UploadReceiver
from dataplane.ports import Body
from dataplane.runtime.transfer_memory import TransferBudget, TransferMemory
from dataplane.usage.quotas import QuotaReservation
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


async def test_a_short_write_loses_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **_: SmallFile())
    assert await receive(StallingBody(), tmp_path) == CONTENT
    assert caplog.messages.count("A slow upload could not be spooled and stays in memory") == 1
