"""What watches promise, over random histories: what etcd guarantees for its own, and an error where history is gone.

https://etcd.io/docs/latest/learning/api_guarantees/#watch-apis

A history is transactions that begin, wait for keys, write and end in any order, and clients that are cut off and come
back to another node. docs/extensions/native-api.md says where etcd guarantees more.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

import pytest

from dataplane.metadata.journal.change_order import TransactionSample
from dataplane.watch import feed
from dataplane.watch.errors import WatchCursorExpired
from dataplane.watch.filters import WatchFilter
from dataplane.watch.watches import WatchManager
from tests.support.doubles.memory_journal import BUCKETS, MemoryJournal


async def allowed() -> bool:
    return True


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("POLL_SECONDS", "IDLE_SECONDS", "LONG_IDLE_SECONDS"):
        monkeypatch.setattr(feed, name, 0)
    monkeypatch.setattr(feed, "MAX_QUEUED", 4)


async def beginning(journal: MemoryJournal, wanted: WatchFilter) -> str:
    """A token for all that is still to happen."""
    steps, journal.steps_left = journal.steps_left, 0
    async with WatchManager(journal, "secret", limit=1).open(wanted, still_allowed=allowed) as watch:
        journal.steps_left = steps
        return watch.token


@dataclass
class Received:
    """What a client got over one connection."""

    changes: list[int] = field(default_factory=list)
    bookmarks: list[tuple[int, str]] = field(default_factory=list)
    """Tokens that came without a change, each with how many changes came before it."""


@dataclass
class Consumer:
    """Is cut off now and then, keeps the last token, and asks another node."""

    journal: MemoryJournal
    wanted: WatchFilter
    token: str
    connections: list[Received] = field(default_factory=list)

    @property
    def seen(self) -> list[int]:
        return [number for received in self.connections for number in received.changes]

    async def run(self) -> None:
        """Until all is told."""
        nodes = [WatchManager(self.journal, "secret", limit=20) for _ in range(2)]
        while not (self.journal.over and self.seen[-1:] == self.journal.committed(self.wanted)[-1:]):
            await self._connect(self.journal.chance.choice(nodes))

    async def _connect(self, node: WatchManager) -> None:
        received, chance = Received(), self.journal.chance
        self.connections.append(received)
        async with node.open(self.wanted, token=self.token, still_allowed=allowed) as watch:
            async for events in watch.batches(0.001):
                for event in events:
                    received.changes.append(event.id)
                    self.token = watch.token_after(event)
                    if chance.random() < 0.05:
                        return
                self.token = watch.token
                received.bookmarks.append((len(self.seen), self.token))
                if chance.random() < 0.1:
                    return


async def consume(journal: MemoryJournal, wanted: WatchFilter, token: str) -> list[int]:
    consumer = Consumer(journal, wanted, token)
    await consumer.run()
    return consumer.seen


@pytest.mark.parametrize("seed", range(60))
async def test_watches_keep_the_guarantees_of_etcd(seed: int) -> None:
    journal = MemoryJournal(seed, steps=300)
    wanted = [
        each
        for bucket in BUCKETS
        for each in (
            WatchFilter(bucket),
            WatchFilter(bucket, prefix="a/"),
            WatchFilter(bucket, prefix="b/1"),
            WatchFilter(bucket, suffix="/2", events=("s3:ObjectRemoved:*",)),
        )
    ]
    async with asyncio.timeout(60):
        token = {bucket.id: await beginning(journal, WatchFilter(bucket)) for bucket in BUCKETS}
        consumers = [Consumer(journal, each, token[each.bucket.id]) for each in wanted]
        await asyncio.gather(*(consumer.run() for consumer in consumers))
        assert any(consumer.seen for consumer in consumers)
        for consumer in consumers:
            committed = journal.committed(consumer.wanted)
            for received in consumer.connections:
                assert received.changes == sorted(received.changes), "ordered: none comes behind a later one"
                assert len(received.changes) == len(set(received.changes)), "unique: none comes twice on a connection"
                first, last = received.changes[:1], received.changes[-1:]
                between = [number for number in committed if first <= [number] <= last]
                assert received.changes == between, "reliable: none between two others is left out"
            assert consumer.seen == committed, "resumable: nothing is missing between two connections"
            bookmarks = [each for received in consumer.connections for each in received.bookmarks]
            for count, bookmark in journal.chance.sample(bookmarks, min(1, len(bookmarks))):
                if count < len(committed):
                    rest = await consume(journal, consumer.wanted, bookmark)
                    assert rest == committed[count:], "bookmarkable: all before a token has come, and nothing after it"


class BusyJournal(MemoryJournal):
    """Something happens before every look."""

    async def look(self) -> tuple[TransactionSample, str]:
        self.commit(BUCKETS[0].id, "a/1")
        return await super().look()


async def test_a_watch_that_wants_none_of_the_changes_gets_newer_tokens_all_the_same() -> None:
    """Else the journal would be cut behind its token, however quiet the client's own part of the bucket is."""
    journal, wanted = BusyJournal(), WatchFilter(BUCKETS[0], suffix="/2")
    watches = WatchManager(journal, "secret", limit=10)
    async with asyncio.timeout(60):
        async with watches.open(wanted, still_allowed=allowed) as watch:
            news = watch.batches(0.05)
            assert [await anext(news) for _ in range(2)] == [[], []]
            token, journal.kept_after = watch.token, 2
        journal.commit(BUCKETS[0].id, "a/2")
        async with watches.open(wanted, token=token, still_allowed=allowed) as watch:
            assert [event.key for event in await anext(watch.batches())] == ["a/2"]


@pytest.mark.parametrize("how", ["restored", "dropped"])
async def test_missing_history_is_said_with_the_oldest_place(how: str) -> None:
    journal, wanted = MemoryJournal(7, steps=200), WatchFilter(BUCKETS[0])
    async with asyncio.timeout(60):
        seen = await consume(journal, wanted, await beginning(journal, wanted))
        watches = WatchManager(journal, "secret", limit=10)
        async with watches.open(wanted, still_allowed=allowed) as watch:
            token = watch.token
        journal.steps_left = 200
        while not journal.over:
            journal.happen(10)
        if how == "restored":
            journal.epoch = "second"
        else:
            journal.kept_after = journal.number - 5
        with pytest.raises(WatchCursorExpired) as refusal:
            async with watches.open(wanted, token=token, still_allowed=allowed) as watch:
                async for _ in watch.batches(0.001):
                    pass
        journal.kept_after = 0
        again = await consume(journal, wanted, refusal.value.oldest)
    assert again == journal.committed(wanted)
    assert again[: len(seen)] == seen
