"""A download that is never sent must be closed, or its shards could never be deleted."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from tests.support.gateway import Fixture


async def test_a_cancellation_during_the_cors_lookup_closes_the_body(monkeypatch: pytest.MonkeyPatch) -> None:
    body, is_looking_up = AsyncMock(), asyncio.Event()

    async def hang(*_arguments: object) -> None:
        is_looking_up.set()
        await asyncio.Event().wait()

    async def respond(_call: Call) -> Response:
        monkeypatch.setattr(fixture.directory, "document", hang)
        return Response(200, [], body, 1)

    fixture = Fixture(respond)
    request = asyncio.create_task(fixture.signed("GET", "/bucket/key", headers={"origin": "https://app.example"}))
    await asyncio.wait_for(is_looking_up.wait(), 30)
    request.cancel()
    await asyncio.wait([request])
    body.aclose.assert_awaited_once()
