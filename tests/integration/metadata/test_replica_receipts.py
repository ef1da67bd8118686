"""The messages about a replica are carried out once each, one at a time, and in their order."""

from __future__ import annotations

import psycopg
import pytest

from dataplane.metadata.store import MetadataStore
from dataplane.replication import receipts
from dataplane.replication.receipts import OutOfTurnError, ReplicaReceipts, Stamp
from tests.support.metadata import rows


async def is_accepted(store: MetadataStore, key: str, stamp: Stamp) -> bool:
    try:
        async with ReplicaReceipts(store.pool, 300).turn((key,), stamp):
            return True
    except OutOfTurnError:
        return False


def let_pass(url: str, seconds: int) -> None:
    with psycopg.connect(url) as connection:
        connection.execute("UPDATE replica_receipt SET touched = touched - %s * interval '1 second'", [seconds])


async def test_only_a_newer_message_is_accepted_whatever_the_senders_clocks_say(store: MetadataStore) -> None:
    messages = [
        (Stamp(0, 5, 100.5), True),
        (Stamp(0, 5, 100.5), False),
        (Stamp(0, 5, 100.6), True),
        (Stamp(0, 6, 90), True),
        (Stamp(0, 5, 200), False),
        (Stamp(1, 2, 80), True),
        (Stamp(0, 7, 300), False),
    ]
    assert [(stamp, await is_accepted(store, "ordered", stamp)) for stamp, _ in messages] == messages
    assert await is_accepted(store, "another", Stamp(0, 1, 1))


async def test_a_stalled_message_holds_back_a_newer_one_and_then_loses_its_turn(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(receipts, "_RENEW_SECONDS", 0)
    async with ReplicaReceipts(store.pool, 300).turn(("stalled",), Stamp(0, 1, 1)) as stalled:
        let_pass(regional_url, 60)
        await stalled.keep()
        assert not await is_accepted(store, "stalled", Stamp(0, 2, 2))
        let_pass(regional_url, 60)
        assert await is_accepted(store, "stalled", Stamp(0, 2, 2))
        with pytest.raises(OutOfTurnError):
            await stalled.keep()


async def test_receipts_last_until_their_messages_are_too_old(store: MetadataStore, regional_url: str) -> None:
    for key in ("restored", "forgotten"):
        assert await is_accepted(store, key, Stamp(0, 9, 1))
    let_pass(regional_url, 600)
    assert not await is_accepted(store, "restored", Stamp(0, 3, 2))
    let_pass(regional_url, 400)
    assert await is_accepted(store, "restored", Stamp(0, 3, 3))
    assert rows(regional_url, "SELECT change FROM replica_receipt") == [(3,)]
