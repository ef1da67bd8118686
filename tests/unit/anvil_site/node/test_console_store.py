"""The console waits for a copy that makes progress, but not for a silent store."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from starlette.types import Receive, Scope, Send

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.features.access import console_store
from control.store_access import StoreRequest, StoreTimeout


async def gateway(scope: Scope, _receive: Receive, send: Send) -> None:
    if scope["path"] == "/silent":
        await asyncio.Event().wait()
    await send({"type": "http.response.start", "status": 200, "headers": []})
    for _ in range(25):
        await send({"type": "http.response.body", "body": b" ", "more_body": True})
        await asyncio.sleep(0.05)
    await send({"type": "http.response.body", "body": b"done"})


async def test_whitespace_extends_the_timeout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node: Any = SimpleNamespace(api_address="127.0.0.1:1", region="local", scheme="http")
    access = console_store.store_access(gateway, node, load_options({"STORAGE_PATH": str(tmp_path)}))
    monkeypatch.setattr(console_store, "TIMEOUT_SECONDS", 1.0)
    response = await asyncio.to_thread(access.send, StoreRequest("PUT", "/copy", {}, b"", ""))
    assert response.body.strip() == b"done"
    monkeypatch.setattr(console_store, "TIMEOUT_SECONDS", 0.01)
    with pytest.raises(StoreTimeout):
        await asyncio.to_thread(access.send, StoreRequest("PUT", "/silent", {}, b"", ""))
