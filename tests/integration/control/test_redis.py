"""The console's cache in a real Redis that dies and comes back."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from anvil_site.web.redis_cache import RedisCache
from tests.support.ports import free_ports
from tests.support.programs.redis_server import redis_server


def test_sign_in_counts_are_shared_through_redis_and_local_during_an_outage(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    pytest.importorskip("redis", reason="make install-dev installs it")
    caplog.set_level(logging.INFO, "anvil_site.web.redis_cache")
    [port] = free_ports(1)
    params = {"TIMEOUT": 60, "KEY_PREFIX": "anvil", "OPTIONS": {"max_connections": 2}}
    worker, other = (RedisCache(f"redis://127.0.0.1:{port}/0", params) for _ in range(2))
    with redis_server(tmp_path, port):
        worker.set("sign_ins", 1)
        assert other.incr("sign_ins") == 2
        assert worker.get("sign_ins") == 2
    assert worker.get("sign_ins", 0) == 0, "its own count begins"
    worker.set("sign_ins", 1)
    with redis_server(tmp_path, port):
        assert worker.add("sign_ins", 5), "the new server has none"
        assert other.get("sign_ins") == 5
    assert [record.message for record in caplog.records] == [
        "Redis does not answer: each worker uses its own cache",
        "Redis answers again",
    ]
