"""Nonces are new once, for all processes of a node, and are forgotten when they can do no harm."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator

import pytest

from dataplane.transport.peers.replay_cache import RETENTION_SECONDS, ReplayCache, create_nonce_table

NOW = 1_700_000_000.5


@pytest.fixture
def table() -> Iterator[int]:
    descriptor = create_nonce_table()
    yield descriptor
    os.close(descriptor)


def test_a_nonce_is_new_once_for_all(table: int) -> None:
    one, other = ReplayCache(table), ReplayCache(table)
    nonce = secrets.token_hex(16)
    assert one.is_new(nonce, NOW)
    assert not one.is_new(nonce, NOW + 1)
    assert not other.is_new(nonce, NOW + RETENTION_SECONDS - 2)
    assert other.is_new(nonce, NOW + RETENTION_SECONDS + 2)


def test_many_have_room(table: int) -> None:
    seen = ReplayCache(table)
    nonces = [secrets.token_hex(16) for _ in range(20_000)]
    assert all(seen.is_new(nonce, NOW) for nonce in nonces)
    assert not any(seen.is_new(nonce, NOW + 60) for nonce in nonces)
