"""The shard transport for a whole region, which accesses local stores directly and others through their nodes.

`obey` supplies the stores and their states, and `know_peers` the live nodes. A store whose node is down is unavailable,
which implies nothing about its shards. After a peer or store fails, writers avoid it briefly, and readers try a failed
peer last.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple
from uuid import UUID

from dataplane.contracts.values import Peer, StoreCondition, StoreRecord, StoreState
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.transport.base import (
    Buffer,
    Extent,
    Failures,
    Found,
    ReadGroup,
    ShardFailure,
    ShardName,
    StoreFailed,
    WriteGroup,
)
from dataplane.transport.cooldowns import Cooldowns
from dataplane.transport.local import LocalTransport
from dataplane.transport.peers.client import PeerReadGroup, PeerWriteGroup, delete_at, lengths_at
from dataplane.transport.peers.link import PeerLink, PeerSession

FIRST_WORD_SECONDS = 10.0
"""The time that a new process waits for its first membership update. Discovery itself takes five seconds."""


class _Split(NamedTuple):
    """Shards (index -> store number) partitioned into local ones, those on each peer, and unreachable ones."""

    own: dict[int, int]
    at_peers: list[tuple[PeerLink, dict[int, int]]]
    away: dict[int, ShardFailure]


class RegionTransport:
    """Routes shard operations to local and remote stores.

    Each process has one instance. Close it before the local transport, which the caller owns.
    """

    def __init__(
        self,
        own: LocalTransport,
        session: PeerSession,
        *,
        first_word_seconds: float = FIRST_WORD_SECONDS,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._own = own
        self._session = session
        self._first_word_seconds = first_word_seconds
        self._clock = clock
        self._conditions: Mapping[int, StoreCondition] = {}
        self._links: dict[str, PeerLink] = {}
        self._told = asyncio.Event()
        self._cooldowns = Cooldowns()
        self._taking: list[StoreCondition] = []
        """The stores of other live nodes that accept new shards."""

    async def close(self) -> None:
        """Wait for background requests to finish and close the connections to peers."""
        await self._session.close()

    def obey(self, conditions: Mapping[int, StoreCondition]) -> None:
        """Apply the control plane's states of all stores in the region."""
        self._own.obey(conditions)
        self._conditions = conditions
        self._choose_taking()

    def know_peers(self, peers: Mapping[str, Peer]) -> None:
        """Set the region's live nodes, by id. Pending requests to any other node will time out shortly."""
        for node_id in self._links.keys() - peers.keys():
            self._links.pop(node_id).hurry()
        for node_id, peer in peers.items():
            if node_id == self._session.node_id or not peer.addresses:
                continue
            if node_id in self._links:
                self._links[node_id].peer = peer
            else:
                self._cooldowns.work(node_id)
                self._links[node_id] = PeerLink(self._session, peer, partial(self._hear, node_id))
        self._told.set()
        self._choose_taking()

    def _choose_taking(self) -> None:
        """Recompute the remote stores that accept shards.

        Until membership is known, all nodes count as live, so that blobs are not written without redundancy.
        """
        self._taking = [
            condition
            for number, condition in self._conditions.items()
            if number not in self._own.numbers
            and condition.takes_shards
            and not condition.away
            and (condition.record.node_id in self._links or not self._told.is_set())
        ]

    async def know_who_lives(self) -> bool:
        """Wait briefly for the first membership update after startup, and return whether it has arrived."""
        if not self._told.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(self._first_word_seconds):
                    await self._told.wait()
        return self._told.is_set()

    def _hear(self, node_id: str, store: int | None, worked: bool) -> None:
        """Record a success or failure of a store, or of the peer itself if `store` is None."""
        name: Hashable = node_id if store is None else store
        if worked:
            self._cooldowns.work(name)
        else:
            self._cooldowns.fail(name, self._clock.monotonic())

    def _is_cooling(self, name: Hashable) -> bool:
        return self._cooldowns.is_cooling(name, self._clock.monotonic())

    def _is_doubted(self, node_id: str) -> bool:
        link = self._links.get(node_id)
        return link is None or link.peer.suspect or self._is_cooling(node_id)

    async def writable(self, needed_bytes: int, *, fresh: bool = False) -> list[StoreRecord]:
        """Return the local and remote stores that can accept a shard.

        Remote free space is as last reported, and each peer checks it again when it receives a write.
        """
        if self._taking:
            await self.know_who_lives()
        own = await self._own.writable(needed_bytes, fresh=fresh)
        roomy = [condition.record for condition in self._taking if condition.free_bytes >= needed_bytes]
        found = own + [
            record for record in roomy if not (self._is_cooling(record.number) or self._is_doubted(record.node_id))
        ]
        if len({record.node_id for record in found}) > 1:
            return found
        # Include live members that have just failed, because a failed write is better than one stored on a single node.
        return own + roomy

    def write_groups(
        self, blob_id: UUID, stores: Mapping[int, int], expected_bytes: int, *, replacing: bool = False
    ) -> list[WriteGroup]:
        split = self._split(stores)
        groups = self._own.write_groups(blob_id, split.own, expected_bytes, replacing=replacing)
        groups += [
            PeerWriteGroup(link, blob_id, shards, expected_bytes, replacing=replacing)
            for link, shards in split.at_peers
        ]
        return [*groups, _AwayGroup(split.away)] if split.away else groups

    def read_groups(self, blob_id: UUID, stores: Mapping[int, int]) -> list[ReadGroup]:
        split = self._split(stores)
        groups: list[ReadGroup] = [
            PeerReadGroup(link, blob_id, shards, doubted=self._is_doubted(link.peer.node_id))
            for link, shards in split.at_peers
        ]
        groups.sort(key=lambda group: group.suspect)
        if split.away and not self._told.is_set():
            groups.append(_EarlyReadGroup(self, blob_id, {index: stores[index] for index in split.away}))
        return [*self._own.read_groups(blob_id, split.own), *groups]

    async def lengths(self, names: Sequence[ShardName]) -> list[int | ShardFailure]:
        split = self._split({place: number for place, (_, _, number) in enumerate(names)})
        found: dict[int, int | ShardFailure] = dict(split.away)

        async def ask(link: PeerLink | None, places: Sequence[int]) -> None:
            asked = [names[place] for place in places]
            answers = await (self._own.lengths(asked) if link is None else lengths_at(link, asked))
            found.update(zip(places, answers, strict=True))

        async with asyncio.TaskGroup() as group:
            for link, places in [(None, split.own), *split.at_peers]:
                group.create_task(ask(link, list(places)))
        return [found[place] for place in range(len(names))]

    async def delete(self, blob_id: UUID, stores: Mapping[int, int]) -> Failures:
        split = self._split(stores)
        failures = dict(split.away)
        answers = [self._own.delete(blob_id, split.own)]
        answers += [delete_at(link, blob_id, shards) for link, shards in split.at_peers]
        for answer in await asyncio.gather(*answers):
            failures.update(answer)
        return {index: failure for index, failure in failures.items() if not self._is_written_off(stores[index])}

    def _is_written_off(self, number: int) -> bool:
        return number in self._conditions and self._conditions[number].state is StoreState.REMOVED

    def _split(self, stores: Mapping[int, int]) -> _Split:
        own: dict[int, int] = {}
        at_peers: dict[str, dict[int, int]] = defaultdict(dict)
        away: dict[int, ShardFailure] = {}
        for index, number in stores.items():
            condition = self._conditions.get(number)
            if number in self._own.numbers:
                own[index] = number
            elif condition is None:
                away[index] = StoreFailed(f"store {number} is unknown to this node")
            elif condition.record.node_id in self._links:
                at_peers[condition.record.node_id][index] = number
            else:
                away[index] = StoreFailed(f"store {number} is unreachable, as is its node {condition.record.node_id}")
        return _Split(own, [(self._links[node_id], shards) for node_id, shards in at_peers.items()], away)


class _AwayGroup:
    """A write group that fails its shards, because their stores became unreachable after they were chosen."""

    def __init__(self, failures: Failures) -> None:
        self.indexes = tuple(failures)
        self._failures = failures

    async def append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None = None
    ) -> Failures:
        failures, self._failures = self._failures, {}
        return failures

    async def discard(self) -> None:
        """Do nothing, because no shard was written."""


class _EarlyReadGroup:
    """A read group for remote shards that waits for the process's first membership update."""

    near = False
    suspect = True
    usual_seconds = 0.0

    def __init__(self, region: RegionTransport, blob_id: UUID, stores: Mapping[int, int]) -> None:
        self.indexes = tuple(stores)
        self._region = region
        self._blob_id = blob_id
        self._stores = stores

    async def read(self, indexes: Sequence[int], extents: Sequence[Extent]) -> Mapping[int, Found]:
        found: dict[int, Found] = {
            index: StoreFailed(f"store {self._stores[index]} is unreachable") for index in indexes
        }
        if await self._region.know_who_lives():
            groups = self._region.read_groups(self._blob_id, {index: self._stores[index] for index in indexes})
            for answer in await asyncio.gather(*(group.read(group.indexes, extents) for group in groups)):
                found.update(answer)
        return found

    def close(self) -> None:
        """Do nothing, because no shard is held open."""
