"""Writes the changes of one round, after fetching the content that this region lacks."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID

from dataplane.contracts.standby import ItemKind, ItemName, Role
from dataplane.errors import InvalidArgument, OperationAborted
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.records.version_ids import derived_id
from dataplane.metadata.standby import change_rows, item_writes, items
from dataplane.metadata.standby.change_rows import Outcome
from dataplane.metadata.standby.item_writes import VersionWrite
from dataplane.metadata.standby.items import State
from dataplane.metadata.standby.pair_rows import Pair
from dataplane.standby import plans
from dataplane.standby.contents import Body, ContentFetcher, stored_size
from dataplane.standby.plans import Plan, Step
from dataplane.standby.transfers import AGAIN_SECONDS, FAILED_SECONDS, BucketTransfers, Need

_ITEMS_PER_TRANSACTION: Final = 128
"""Each takes one of PostgreSQL's 64 locks per connection, which sessions share."""
_BODY_BYTES: Final = 4 << 20
"""The bodies that one call fetches. Two calls of a round run at once."""
_TOKEN_SECONDS: Final = 1.0
_WRITES: Final = (Step.WRITE, Step.WRITE_BESIDE)


class Item(NamedTuple):
    id: int
    revision: int
    name: ItemName
    state: State | None

    def outcome(self, delay: float | None = None, problem: str | None = None) -> Outcome:
        return Outcome(self.id, self.revision, delay, problem)


class RoundWriter:
    def __init__(
        self, pool: MetadataPool, contents: ContentFetcher, transfers: BucketTransfers, pair: Pair, *, is_outdated: bool
    ) -> None:
        """`is_outdated` says that a returning region's states may be older than this one's."""
        self._pool = pool
        self._contents = contents
        self._transfers = transfers
        self._pair = pair
        self._is_merging = pair.role == Role.SERVING
        self._is_outdated = is_outdated
        self._bodies: dict[ItemName, Body] = {}
        self._fetching = asyncio.Semaphore(2)

    async def write(self, received: Sequence[Item]) -> list[Outcome]:
        """Return an outcome for each item. Raises `CallFailed`, `PairChanged` or `Unavailable`.

        A put's token waits for its version. Otherwise, a repeated put would be told of an object that is not here.
        """
        tokens = [item for item in received if item.state and item.state.get("awaits_version")]
        token_ids = {item.id for item in tokens}
        outcomes = await self._write_all([item for item in received if item.id not in token_ids])
        confirmed = {outcome.id for outcome in outcomes if outcome.delay is None}
        written = {item.name for item in received if item.id in confirmed}
        outcomes += [item.outcome(_TOKEN_SECONDS) for item in tokens if _version_of(item) not in written]
        return outcomes + await self._write_all([item for item in tokens if _version_of(item) in written])

    async def _write_all(self, received: Sequence[Item]) -> list[Outcome]:
        if not received:
            return []
        needed = await self._find_needed(received)
        if needed:
            await self._contents.require_space()
        waiting = await self._transfers.provide([_need(item) for item in needed])
        outcomes = [item.outcome(*waiting[item.name]) for item in received if item.name in waiting]
        needs_body = {item.name for item in needed if item.state and item.state.get("has_body")}
        ready = sorted((item for item in received if item.name not in waiting), key=_order)
        groups = list(_split(ready, needs_body))
        fetches = [asyncio.create_task(self._fetch_bodies(group, needs_body)) for group in groups]
        try:
            for group, fetch in zip(groups, fetches, strict=True):
                problems = await fetch
                outcomes += [
                    item.outcome(FAILED_SECONDS, problems[item.name]) for item in group if item.name in problems
                ]
                outcomes += await self._commit([item for item in group if item.name not in problems])
                for item in group:
                    self._bodies.pop(item.name, None)
                self._fetching.release()
        finally:
            for fetch in fetches:
                fetch.cancel()
            await asyncio.gather(*fetches, return_exceptions=True)
        done = {outcome.id for outcome in outcomes if outcome.delay is None}
        await self._transfers.finish([item.name for item in received if item.id in done])
        return outcomes

    async def _find_needed(self, received: Sequence[Item]) -> list[Item]:
        """Return the items whose content is about to be written."""
        planned = await self._pool.transaction(partial(self._plan, received=received), what="a standby's round")
        return [item for item in received if item.state and planned[item.name].step in _WRITES]

    async def _plan(self, connection: Connection, received: Sequence[Item]) -> dict[ItemName, Plan]:
        bucket_id, names = self._pair.bucket_id, [item.name for item in received]
        versions = [name for name in names if name.kind == ItemKind.VERSION]
        ours = await items.read_with(connection, items.OWN_VERSIONS, bucket_id, versions)
        changed: set[ItemName] = set()
        if self._is_merging:
            changed = await change_rows.changed_among(connection, bucket_id, [*names, *map(_owner, received)])
        return {item.name: self._decide(item, ours.get(item.name), changed) for item in received}

    def _decide(self, item: Item, ours: State | None, changed: set[ItemName]) -> Plan:
        is_changed = item.name in changed or _owner(item) in changed
        if item.name.kind == ItemKind.VERSION and self._is_merging:
            is_null = not item.name.name
            return plans.merge(item.state, ours, is_null=is_null, is_changed=is_changed, is_outdated=self._is_outdated)
        if item.name.kind == ItemKind.VERSION:
            return plans.follow(item.state, ours)
        is_ignored = self._is_merging and (item.state is None or is_changed or self._is_outdated)
        return Plan(Step.KEEP if is_ignored or item.name.kind == ItemKind.SETTINGS else Step.WRITE)

    async def _fetch_bodies(self, group: Sequence[Item], needs_body: set[ItemName]) -> dict[ItemName, str]:
        """Keep the group's bodies, and return the problems of the unreadable ones."""
        await self._fetching.acquire()
        states = {item.name: item.state for item in group if item.state and item.name in needs_body}
        found = await self._contents.fetch_bodies(self._pair.bucket_id, list(states.values())) if states else {}
        bodies = {name: found.get(state["row_id"]) for name, state in states.items()}
        self._bodies |= {name: body for name, body in bodies.items() if isinstance(body, Body)}
        return {name: body for name, body in bodies.items() if isinstance(body, str)}

    async def _commit(self, group: Sequence[Item]) -> list[Outcome]:
        """Write the items in one transaction, or else each in its own, so that one cannot block the others."""
        try:
            left = await self._pool.transaction(partial(self._write, group=group), what="a standby's round")
        except (OperationAborted, InvalidArgument) as error:
            if len(group) > 1:
                return [outcome for item in group for outcome in await self._commit([item])]
            return [item.outcome(FAILED_SECONDS, f"{error} {error.__cause__ or ''}".splitlines()[0]) for item in group]
        return [item.outcome(AGAIN_SECONDS if item.name in left else None) for item in group]

    async def _write(self, connection: Connection, group: Sequence[Item]) -> set[ItemName]:
        """Return the items that must come again, because their content has changed or has been released."""
        bucket_id = self._pair.bucket_id
        await item_writes.begin(connection, self._pair, [item.name.key for item in group if item.name.key])
        planned, left = await self._plan(connection, group), set()
        writes: dict[ItemName, VersionWrite] = {}
        for item in group:
            step, changes, _ = planned[item.name]
            if step is Step.UPDATE:
                await item_writes.update_version(connection, bucket_id, item.name, changes or {})
            elif step is Step.KEEP:
                continue
            elif item.name.kind != ItemKind.VERSION:
                if not await item_writes.put_other(connection, bucket_id, item.name, self._rewrap(item.state)):
                    left.add(item.name)
            elif (write := await self._prepare(connection, item, planned[item.name])) is None:
                left.add(item.name)
            else:
                writes[item.name] = write
        results = await item_writes.put_versions(connection, bucket_id, list(writes.values()))
        left |= {name for name, is_written in zip(writes, results, strict=True) if not is_written}
        if self._is_merging:
            merged = {name: plan for name, plan in planned.items() if name not in left}
            await self._record_merge(connection, merged, {name: write.name for name, write in writes.items()})
        return left

    async def _prepare(self, connection: Connection, item: Item, plan: Plan) -> VersionWrite | None:
        name, state, body = item.name, self._rewrap(item.state), self._bodies.get(item.name)
        if state is None:
            return VersionWrite(name, None)
        state = state | (plan.changes or {})
        if plan.step is Step.WRITE_BESIDE:
            name = name._replace(name=derived_id(datetime.fromisoformat(state["created"]), state["etag"] + name.key))
            await item_writes.allow_versions(connection, self._pair.bucket_id)
        if not state["has_body"]:
            return VersionWrite(name, state)
        return None if body is None else VersionWrite(name, state | body.columns, body.data)

    def _rewrap(self, state: State | None) -> State | None:
        if state is not None and "upload" in state:
            return state | {"upload": self._contents.rewrap_seal(state["upload"])}
        return state and self._contents.rewrap_seal(state)

    async def _record_merge(
        self, connection: Connection, merged: dict[ItemName, Plan], written_as: dict[ItemName, ItemName]
    ) -> None:
        """Report the differences, and queue the items so that the returning region gets this one's result."""
        bucket_id = self._pair.bucket_id
        outcomes = {written_as.get(name, name): plan.outcome for name, plan in merged.items() if plan.outcome}
        await item_writes.report(connection, bucket_id, {name: text.value for name, text in outcomes.items()})
        differing = [name for name, plan in merged.items() if plan.outcome or name.kind != ItemKind.VERSION]
        await change_rows.add(connection, bucket_id, list({*differing, *outcomes}))


def _owner(item: Item) -> ItemName:
    """Return the upload of a part, or else the item itself."""
    if item.name.kind == ItemKind.PART and item.state is not None:
        return ItemName(ItemKind.UPLOAD.value, item.state["upload"]["key"], item.name.key)
    return item.name


def _version_of(token: Item) -> ItemName:
    assert token.state is not None
    return ItemName(ItemKind.VERSION.value, token.state["key"], token.state["version_id"] or "")


def _order(item: Item) -> tuple[int, str]:
    """Sort new versions first and by age, so that none is renumbered and no blob is released that one of them needs."""
    if item.name.kind == ItemKind.VERSION:
        return (0, item.state["created"]) if item.state else (1, "")
    return 2, ""


def _need(item: Item) -> Need:
    state = item.state or {}
    parts = state.get("parts") or ([state] if state.get("blob_id") else [])
    blobs = {UUID(part["blob_id"]): part["size"] for part in parts}
    return Need(item.id, item.name, blobs, state.get("upload", state).get("storage_class"))


def _split(ready: Sequence[Item], needs_body: set[ItemName]) -> Iterator[list[Item]]:
    group: list[Item] = []
    size = 0
    for item in ready:
        group.append(item)
        size += stored_size(item.state) if item.state and item.name in needs_body else 0
        if size >= _BODY_BYTES or len(group) == _ITEMS_PER_TRANSACTION:
            yield group
            group, size = [], 0
    if group:
        yield group
