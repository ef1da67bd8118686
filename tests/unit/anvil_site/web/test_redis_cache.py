"""The console's cache while its Redis is lost."""

from __future__ import annotations

import logging
import socket

import pytest

from anvil_site.web.redis_cache import RedisCache


def test_a_worker_caches_for_itself_while_redis_is_lost(caplog: pytest.LogCaptureFixture) -> None:
    pytest.importorskip("redis", reason="make install-dev installs it")
    with socket.socket() as taken, caplog.at_level(logging.WARNING):
        taken.bind(("127.0.0.1", 0))  # nobody listens there
        address = f"redis://127.0.0.1:{taken.getsockname()[1]}/0"
        params = {"TIMEOUT": 60, "KEY_PREFIX": "anvil", "OPTIONS": {"max_connections": 2}}
        RedisCache(address, params).set("throttle_sign_in_192.0.2.7", [1.0, 2.0])
        another_thread = RedisCache(address, params)
        assert another_thread.get("throttle_sign_in_192.0.2.7") == [1.0, 2.0]
        assert another_thread.add("once", 1)
        assert not another_thread.add("once", 2)
        assert another_thread.incr("once", 2) == 3
        assert another_thread.delete("once")
        assert another_thread.get("once", "gone") == "gone"
    assert [record.message for record in caplog.records] == ["Redis does not answer: each worker uses its own cache"]
