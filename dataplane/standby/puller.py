"""Runs the rounds in which this region pulls one bucket's changes from the other."""

from __future__ import annotations

import json
import logging
import time
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from dataplane.contracts.standby import FIRST_ITEM, ItemKind, ItemName, Role
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.standby import change_rows, item_writes, items, pair_rows
from dataplane.metadata.standby.change_rows import PAGE_SIZE, Outcome
from dataplane.metadata.standby.pair_rows import Pair
from dataplane.search.postgres import index_rows
from dataplane.standby import plans
from dataplane.standby.client import RegionClient
from dataplane.standby.contents import ContentFetcher
from dataplane.standby.plans import MergeOutcome
from dataplane.standby.round_writer import Item, RoundWriter
from dataplane.standby.transfers import AGAIN_SECONDS, BucketTransfers

logger = logging.getLogger("dataplane.standby.puller")

_TURN_SECONDS: Final = 5.0
"""The time after which a busy bucket lets others have a turn."""

Answer = dict[str, Any]


@dataclass(frozen=True, slots=True)
class PullerDependencies:
    pool: MetadataPool
    client: RegionClient
    contents: ContentFetcher


class BucketPuller:
    def __init__(self, ports: PullerDependencies, bucket_id: int, transfers: BucketTransfers) -> None:
        self._ports = ports
        self._bucket_id = bucket_id
        self._transfers = transfers
        self._transaction = partial(ports.pool.transaction, what="a standby's round")

    async def run(self) -> bool:
        """Pull until nothing is due or the turn is over. Return False if this region does not pull the bucket.

        Raises `CallFailed`, `PairChanged` or `Unavailable`.
        """
        pair = await self._transaction(partial(pair_rows.read_pair, bucket_id=self._bucket_id))
        if pair is None or pair.pairing is None or pair.role not in (Role.FOLLOWING, Role.SERVING):
            return False
        outcomes: list[Outcome] = []
        read_at, has_room, deadline = None, False, time.monotonic() + _TURN_SECONDS
        while True:
            wants_more = time.monotonic() < deadline and not self._transfers.is_full
            names = await self._transaction(partial(_own_names, pair=pair)) if has_room else None
            answer = await self._exchange(pair, outcomes, read_at, names or [], wants_more=wants_more)
            if "restored" in answer:
                await self._transaction(partial(_realign, pair=pair, answer=answer))
                return True
            if pair.is_ending and pair.role == Role.FOLLOWING and answer["is_cleared"]:
                # The serving region has verified its copy, and has just confirmed that it has not been restored.
                await self._transaction(partial(pair_rows.record, pair=pair, role=Role.DROPPING, problem=""))
                return True
            pair = await self._transaction(partial(_begin_round, pair=pair, answer=answer, sent=names))
            received = [
                Item(number, revision, ItemName(*name), state) for number, revision, name, state in answer["changes"]
            ]
            outcomes, read_at = await self._write(pair, received, answer), answer["read_at"]
            pair = await self._transaction(partial(_end_round, pair=pair, answer=answer))
            has_room = pair.role == Role.FOLLOWING and pair.compare_after is not None and len(received) < PAGE_SIZE
            if not received and not (has_room and wants_more):
                return True

    async def _exchange(
        self, pair: Pair, outcomes: list[Outcome], read_at: str | None, names: list[ItemName], *, wants_more: bool
    ) -> Answer:
        woken, self._transfers.ended = self._transfers.ended, []
        confirmed = {each.id for each in outcomes if each.delay is None}
        latest = {each.id: each for each in [*outcomes, *(each for each in woken if each.id not in confirmed)]}
        return await self._ports.client.call(
            "exchange",
            bucket_id=pair.bucket_id,
            pairing=pair.pairing,
            term=pair.term,
            role=pair.role,
            rounds=[pair.round_begun, pair.round_done],
            outcomes=list(latest.values()),
            read_at=read_at,
            names=names,
            wants_more=wants_more,
        )

    async def _write(self, pair: Pair, received: list[Item], answer: Answer) -> list[Outcome]:
        # A switch waits for the settings, so they stay unconfirmed while this side may have too much.
        is_comparing = pair.role == Role.FOLLOWING and pair.compare_after is not None
        held = [item for item in received if is_comparing and item.name.kind == ItemKind.SETTINGS]
        ports, others = self._ports, [item for item in received if item not in held]
        writer = RoundWriter(ports.pool, ports.contents, self._transfers, pair, is_outdated=answer["is_outdated"])
        return [item.outcome(AGAIN_SECONDS) for item in held] + await writer.write(others)


async def _own_names(connection: Connection, pair: Pair) -> list[ItemName]:
    return await items.next_names(connection, pair.bucket_id, ItemName(*pair.compare_after or FIRST_ITEM), PAGE_SIZE)


async def _realign(connection: Connection, pair: Pair, answer: Answer) -> None:
    was_restored, (begun, done) = answer["restored"] == "puller", answer["rounds"]
    pair = await pair_rows.record(connection, pair, round_begun=begun, round_done=done)
    await pair_rows.catch_up_with_restore(connection, pair, was_restored=was_restored)
    side = "This region" if was_restored else "The other region"
    logger.warning("%s has an older state of a bucket with a standby", side, extra={"bucket": pair.bucket_id})


async def _begin_round(connection: Connection, pair: Pair, answer: Answer, sent: list[ItemName] | None) -> Pair:
    """Apply the bucket's settings, and record the round and the names that were sent for comparison."""
    await _apply_settings(connection, pair, answer)
    changes: dict[str, Any] = {"round_begun": answer["round"]} if answer["changes"] else {}
    if pair.role == Role.FOLLOWING and answer["comparison"] != pair.comparison:
        has_items = await items.next_names(connection, pair.bucket_id, FIRST_ITEM, 1)
        changes |= {"comparison": answer["comparison"], "compare_after": list(FIRST_ITEM) if has_items else None}
    elif sent is not None:
        changes["compare_after"] = list(sent[-1]) if sent else None
    return await pair_rows.record(connection, pair, **changes)


async def _end_round(connection: Connection, pair: Pair, answer: Answer) -> Pair:
    has_gaps = pair.role == Role.FOLLOWING and (answer["is_scanning"] or answer["is_stuck"])
    state = {"was_complete": pair.was_complete or not answer["is_scanning"], "has_gaps": has_gaps}
    done = pair.round_begun if answer["changes"] else pair.round_done
    return await pair_rows.record(connection, pair, round_done=done, problem=answer["obstacle"], **state)


async def _apply_settings(connection: Connection, pair: Pair, answer: Answer) -> None:
    """Give a standby the bucket's settings. A merge can only make versioning and Object Lock stricter."""
    lock_settings, index = answer["settings"]
    own_lock_settings, own_index = await items.read_settings(connection, pair.bucket_id)
    if pair.role == Role.SERVING:
        was_changed_there = any(name[0] == ItemKind.SETTINGS for _, _, name, _ in answer["changes"])
        may_be_newer = was_changed_there or (answer["is_scanning"] and not answer["is_outdated"])
        if own_lock_settings["object_lock"] and not may_be_newer:  # The default retention was relaxed here.
            return
        lock_settings, index = plans.stricter_settings(lock_settings, own_lock_settings), own_index
    if (lock_settings, index) == (own_lock_settings, own_index):
        return
    await connection.execute(pair_rows.BYPASS_TRIGGERS)
    await item_writes.set_lock_settings(connection, pair.bucket_id, lock_settings)
    await pair_rows.require_unchanged(connection, pair)
    if pair.role == Role.SERVING:
        await change_rows.add(connection, pair.bucket_id, [ItemName(ItemKind.SETTINGS)])
        await item_writes.report(connection, pair.bucket_id, {ItemName(ItemKind.SETTINGS): MergeOutcome.SETTINGS})
    if index is None:
        await connection.execute(index_rows.REMOVE, {"bucket_id": pair.bucket_id})
    elif index != own_index:
        documents = {name: json.dumps(index[name]) for name in ("definition", "fields")}
        await connection.execute(index_rows.PUT, index | documents | {"bucket_id": pair.bucket_id})
