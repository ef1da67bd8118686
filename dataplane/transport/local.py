"""The shard transport for this node's own stores, with one thread pool per drive.

All shards of a blob on one drive form a group and need one thread handoff per step. Small shards written to an idle
drive each form their own group. Stores on the same device share a pool, so a hanging drive blocks only its own pool.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from concurrent.futures import wait
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TypeVar
from uuid import UUID

from dataplane.contracts.storage import StoreCondition, StoreRecord, StoreState
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.placement.policy import StripePolicy
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.runtime.tracebacks import drop_tracebacks
from dataplane.telemetry import tracing
from dataplane.transport.base import (
    Buffer,
    Extent,
    OpenShard,
    PendingShard,
    ReadGroup,
    ShardFailure,
    ShardFailures,
    ShardName,
    StoreFailed,
    StoreFiles,
    StoreSpace,
    WriteGroup,
    delete_by_index,
    usable_bytes,
    write_refusal,
)
from dataplane.transport.drive_executor import DriveExecutor
from dataplane.transport.probes import SpaceProbe, StoreProbes

Result = TypeVar("Result")

PARALLEL_WRITE_BYTES = 1 << 20
"""The maximum size of shards that are written in parallel to one idle drive."""
FILES_PER_JOB = 32
"""The files of a batch that one job handles. `publish.c` takes no more, and a long job looks like a hanging drive."""
CACHED_BYTES = 2 << 20
"""The maximum number of bytes copied from the page cache on the event loop, which takes half a millisecond."""
SENT_BYTES = 5 << 20
"""The same for bytes that are sent without a copy. It covers a batch of a shard."""


@dataclass(frozen=True, slots=True)
class LocalLimits:
    """The limits of the local transport. Thread counts are per drive."""

    read_threads: int = 4
    write_threads: int = 8
    """The number of write threads. It exceeds that of read threads, because writers mostly wait for fsync."""
    max_waiting_jobs: int = 1024
    timeout_seconds: float = 30.0
    """The time after which an operation on a drive counts as failed."""
    probe_seconds: float = 1.0
    """The time for which a store's health and free space are cached."""
    probe_wait_seconds: float = 2.0
    """The timeout of a store probe. A hanging drive delays writers by this much only once."""


@dataclass(frozen=True, slots=True)
class LocalShards:
    """Shard files on responsive drives of this node."""

    paths: tuple[bytes, ...]
    lane: DriveExecutor
    """The executor of the first shard's drive."""
    one_drive: bool


class LocalTransport:
    """Accesses shards on this node's stores. Close it to stop its threads."""

    def __init__(
        self,
        stores: Sequence[tuple[StoreRecord, StoreFiles]],
        *,
        limits: LocalLimits | None = None,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self.policy = StripePolicy()
        self._limits = limits or LocalLimits()
        self._records = {record.number: record for record, _ in stores}
        self._files = {record.number: files for record, files in stores}
        self._removed: set[int] = set()
        self._hanging: set[int] = set()
        self._executors: dict[int, DriveExecutor] = {}
        executor_of_device: dict[int, DriveExecutor] = {}
        for number, device in _devices(self._files, self._limits.probe_wait_seconds).items():
            if device not in executor_of_device:
                executor_of_device[device] = self._new_executor(number)
            self._executors[number] = executor_of_device[device]
        self._probes = StoreProbes(
            {number: self._space_probe(number) for number in self._files},
            fresh_seconds=self._limits.probe_seconds,
            wait_seconds=self._limits.probe_wait_seconds,
            clock=clock,
        )

    @property
    def numbers(self) -> Collection[int]:
        """The numbers of all local stores, including failed ones."""
        return self._files.keys()

    @property
    def store_ids(self) -> dict[Path, str]:
        """The ids of all local stores, by path."""
        return {files.temporary_directory.parent: self._records[number].id for number, files in self._files.items()}

    def _new_executor(self, number: int) -> DriveExecutor:
        return DriveExecutor(
            number,
            read_threads=self._limits.read_threads,
            write_threads=self._limits.write_threads,
            max_waiting_jobs=self._limits.max_waiting_jobs,
            timeout_seconds=self._limits.timeout_seconds,
        )

    def close(self) -> None:
        """Stop the threads, blocking until their submitted jobs have finished."""
        self._probes.close()
        for executor in set(self._executors.values()):
            executor.close()

    def _space_probe(self, number: int) -> SpaceProbe:
        return lambda: self._executors[number].read(self._files[number].space)

    @property
    def impaired_nodes(self) -> frozenset[str]:
        return frozenset()

    @property
    def spans_nodes(self) -> bool:
        return False

    async def writable(
        self, needed_bytes: int, *, fresh: bool = False, keep_headroom: bool = False
    ) -> list[StoreRecord]:
        if fresh:
            self._probes.invalidate()
        spaces = await self.spaces()
        working = [
            record
            for number, record in self._records.items()
            if isinstance(space := spaces.get(number), StoreSpace)
            and not record.read_only
            and usable_bytes(space, keep_headroom=keep_headroom) >= needed_bytes
        ]
        # If all drives stall together, waiting for them is better than rejecting the write.
        return [
            record
            for record in working
            if record.number not in self._hanging and not self._executors[record.number].writes_hang
        ] or working

    async def spool_drive(self, needed_bytes: int) -> tuple[DriveExecutor, StoreFiles]:
        """Return a random writable store with that much room for uploads, and its executor. Raises `StoreFailed`."""
        if not (stores := await self.writable(needed_bytes, keep_headroom=True)):
            raise StoreFailed(f"no writable store of this node has room for {needed_bytes} bytes")
        number = secrets.choice(stores).number
        return self._executors[number], self._files[number]

    def apply_store_states(self, conditions: Mapping[int, StoreCondition]) -> None:
        """Apply the store states from the control plane. Failed deletes on removed stores are then ignored."""
        self._records = {
            number: replace(
                record,
                read_only=not condition.accepts_shards,
                weight=condition.record.weight,
                cell=condition.record.cell,
            )
            if (condition := conditions.get(number))
            else record
            for number, record in self._records.items()
        }
        self._removed = {number for number, condition in conditions.items() if condition.state is StoreState.REMOVED}
        self._hanging = {number for number, condition in conditions.items() if condition.hangs}
        slow = {self._executors.get(number) for number, condition in conditions.items() if condition.is_slow}
        for executor in self._executors.values():
            executor.is_slow = executor in slow

    async def spaces(self) -> Mapping[int, StoreSpace | ShardFailure]:
        """Return each store's space or failure, cached for at most `probe_seconds`."""
        return await self._probes.spaces()

    def known_spaces(self) -> Mapping[int, StoreSpace | ShardFailure]:
        """Return the last known result of `spaces` without waiting. Stores that were never probed are omitted."""
        return self._probes.known()

    def write_groups(
        self, blob_id: UUID, stores: Mapping[int, int], expected_bytes: int, *, replacing: bool = False
    ) -> list[WriteGroup]:
        def create(index: int, store: StoreFiles, whole: bool) -> PendingShard:
            return store.create(blob_id, index, expected_bytes, replacing=replacing, whole=whole)

        bundles = [
            (executor, bundle)
            for executor, indexes in self._by_executor(stores)
            for bundle in ([[i] for i in indexes] if _should_write_in_parallel(executor, expected_bytes) else [indexes])
        ]
        return [
            _LocalWriteGroup(executor, {i: self._files[stores[i]] for i in indexes}, create, self._probes.invalidate)
            for executor, indexes in bundles
        ]

    def read_groups(self, blob_id: UUID, stores: Mapping[int, int]) -> list[ReadGroup]:
        known = {index: number for index, number in stores.items() if number in self._files}
        return [
            _LocalReadGroup(executor, blob_id, {i: self._files[known[i]] for i in indexes})
            for executor, indexes in self._by_executor(known)
        ]

    def local_shards(self, blob_id: UUID, stores: Sequence[int]) -> LocalShards | None:
        """Return the files of shards 0, 1, ... on `stores`, or None unless all are on responsive local drives."""
        if any(number not in self._files for number in stores):
            return None
        executors = {self._executors[number] for number in stores}
        if any(executor.is_avoided for executor in executors):
            return None
        paths = tuple([os.fsencode(self._files[number].path_of(blob_id, index)) for index, number in enumerate(stores)])
        return LocalShards(paths, self._executors[stores[0]], len(executors) == 1)

    def cached(self, blob_id: UUID, stores: Mapping[int, int], extents: Sequence[Extent]) -> dict[int, bytes] | None:
        """Return the joined extents of each shard in `stores` (index -> store number) without blocking.

        Return None unless all are in the page cache and fit in `CACHED_BYTES`.
        """
        if len(stores) * sum(length for _, length in extents) > CACHED_BYTES:
            return None
        found: dict[int, bytes] = {}
        for index, number in stores.items():
            files = self._files.get(number)
            data = (
                None if files is None or self._executors[number].is_avoided else files.cached(blob_id, index, extents)
            )
            if data is None:
                return None
            found[index] = data
        return found

    async def with_shard(
        self, name: ShardName, extents: Sequence[Extent], use: Callable[[OpenShard], Result]
    ) -> Result:
        """Open a shard and call `use`, which may read only `extents`. Raises `ShardFailure`.

        That happens in a read thread of the drive, unless they are in the page cache.
        """
        blob_id, index, number = name
        if number not in self._files:
            raise StoreFailed(f"store {number} is not known to this node")
        may_be_cached = sum(length for _, length in extents) <= SENT_BYTES and not self._executors[number].is_avoided
        if may_be_cached and (cached := self._files[number].open_cached(blob_id, index, extents)) is not None:
            with closing(cached):
                return use(cached)

        def job() -> Result:
            with closing(self._files[number].open(blob_id, index)) as shard:
                return use(shard)

        with tracing.tracer.step("read shards", drive=self._executors[number].name):
            return await self._executors[number].read(job)

    async def lengths(self, names: Sequence[ShardName]) -> list[int | ShardFailure]:
        return await self._read_each(names, lambda place, store: store.length(*names[place][:2]))

    async def read_files(self, files: Sequence[tuple[ShardName, int]]) -> list[bytes | memoryview | ShardFailure]:
        def read(place: int, store: StoreFiles) -> bytes | memoryview:
            (blob_id, index, _), length = files[place]
            if (cached := store.cached(blob_id, index, [(0, length)])) is not None:
                return cached
            with closing(store.open(blob_id, index)) as shard:
                return shard.read([(0, length)])[0]

        return await self._read_each([name for name, _ in files], read)

    async def write_files(self, files: Sequence[tuple[ShardName, Buffer]]) -> list[ShardFailure | None]:
        def create(place: int, store: StoreFiles, whole: bool) -> PendingShard:
            (blob_id, index, _), content = files[place]
            return store.create(blob_id, index, len(content), replacing=True, whole=whole)

        async def write(executor: DriveExecutor, stores: Mapping[int, StoreFiles]) -> Mapping[int, ShardFailure | None]:
            spaces = await self.spaces()
            refused = {
                place: failure
                for place, store in stores.items()
                if (failure := write_refusal(spaces, store.number, len(files[place][1])))
            }
            accepted = {place: store for place, store in stores.items() if place not in refused}
            if not accepted:
                return refused
            headers = {place: bytes(files[place][1][:SHARD_HEADER_BYTES]) for place in accepted}
            frames = {place: [memoryview(files[place][1])[SHARD_HEADER_BYTES:]] for place in accepted}
            failures = await _LocalWriteGroup(executor, accepted, create, self._probes.invalidate).append(
                frames, headers
            )
            return {**dict.fromkeys(accepted), **refused, **failures}

        return await self._on_drives([name for name, _ in files], write)

    async def _read_each(
        self, names: Sequence[ShardName], call: Callable[[int, StoreFiles], Result]
    ) -> list[Result | ShardFailure]:
        async def read(
            executor: DriveExecutor, stores: Mapping[int, StoreFiles]
        ) -> Mapping[int, Result | ShardFailure]:
            results, failures = await executor.read(lambda: _each(stores, call))
            return {**results, **failures}

        return await self._on_drives(names, read)

    async def _on_drives(
        self,
        names: Sequence[ShardName],
        job: Callable[[DriveExecutor, Mapping[int, StoreFiles]], Awaitable[Mapping[int, Result | ShardFailure]]],
    ) -> list[Result | ShardFailure]:
        """Run one job at a time on each drive, and return the results in order. Jobs get stores by position."""
        known = {place: number for place, (_, _, number) in enumerate(names) if number in self._files}
        found: dict[int, Result | ShardFailure] = {
            place: StoreFailed(f"store {name[2]} is not known to this node")
            for place, name in enumerate(names)
            if place not in known
        }

        async def on_one_drive(executor: DriveExecutor, places: Sequence[int]) -> None:
            for start in range(0, len(places), FILES_PER_JOB):
                stores = {place: self._files[known[place]] for place in places[start : start + FILES_PER_JOB]}
                try:
                    found.update(await job(executor, stores))
                except StoreFailed as failure:
                    found.update(dict.fromkeys(places[start:], drop_tracebacks(failure)))
                    return

        async with asyncio.TaskGroup() as group:
            for executor, places in self._by_executor(known):
                group.create_task(on_one_drive(executor, places))
        return [found[place] for place in range(len(names))]

    async def delete(self, blob_id: UUID, stores: Mapping[int, int]) -> ShardFailures:
        return await delete_by_index(self, blob_id, stores)

    async def delete_shards(self, names: Sequence[ShardName]) -> list[ShardFailure | None]:
        def delete(stores: Mapping[int, StoreFiles]) -> dict[int, ShardFailure | None]:
            found: dict[int, ShardFailure | None] = {}
            for store in set(stores.values()):
                places = [place for place in stores if stores[place] is store]
                found.update(zip(places, store.delete([names[place][:2] for place in places]), strict=True))
            return found

        results = await self._on_drives(names, lambda executor, stores: executor.write(partial(delete, stores)))
        return [None if name[2] in self._removed else failure for name, failure in zip(names, results, strict=True)]

    def _by_executor(self, stores: Mapping[int, int]) -> list[tuple[DriveExecutor, list[int]]]:
        executors: dict[DriveExecutor, list[int]] = defaultdict(list)
        for index, number in stores.items():
            executors[self._executors[number]].append(index)
        return list(executors.items())


def _devices(stores: Mapping[int, StoreFiles], wait_seconds: float) -> dict[int, int]:
    """Return the device of each store. A store that hangs gets a number of its own and does not delay the start."""
    calls = {number: start_in_daemon(f"device-{number}", files.device) for number, files in stores.items()}
    wait(calls.values(), timeout=wait_seconds)
    return {number: call.result() if call.done() else -1 - number for number, call in calls.items()}


def _should_write_in_parallel(executor: DriveExecutor, expected_bytes: int) -> bool:
    """Return whether the shards for one drive should each get a thread, so that their fsyncs overlap.

    This helps only for small shards on an idle drive.
    """
    return expected_bytes <= PARALLEL_WRITE_BYTES and not executor.busy


def _each[Item, Result](
    items: Mapping[int, Item], call: Callable[[int, Item], Result]
) -> tuple[dict[int, Result], dict[int, ShardFailure]]:
    """Apply `call` to every item, even after failures, and return the results and the failures by index."""
    results: dict[int, Result] = {}
    failures: dict[int, ShardFailure] = {}
    for index, item in items.items():
        try:
            results[index] = call(index, item)
        except ShardFailure as failure:
            failures[index] = drop_tracebacks(failure)
    return results, failures


class _LocalWriteGroup:
    """Writes the shards of one blob on one drive. A lock serializes its jobs, including a late discard."""

    network = None
    is_queued = False
    progressed_at = 0.0

    def __init__(
        self,
        executor: DriveExecutor,
        stores: Mapping[int, StoreFiles],
        create: Callable[[int, StoreFiles, bool], PendingShard],
        on_failure: Callable[[], None],
    ) -> None:
        self._executor = executor
        self._stores = stores
        self._create = create
        self._on_failure = on_failure
        self._lock = threading.Lock()
        self._pending: dict[int, PendingShard] | None = None
        self._discarded = False

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    async def append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None = None
    ) -> ShardFailures:
        failures: ShardFailures
        try:
            with tracing.tracer.step("write shards", drive=self._executor.name):
                failures = await self._executor.write(lambda: self._append(frames, headers))
        except StoreFailed as failure:
            # The job may still be running. Shards that it publishes must stay, because the blob may have been committed
            # and repaired under the same names by then. The rest are removed when the job ends.
            self._discarded = True
            self._executor.later(self._abandon)
            failures = dict.fromkeys(self.indexes, drop_tracebacks(failure))
        if failures:
            self._on_failure()
        return failures

    async def discard(self) -> None:
        self._discarded = True
        self._executor.later(self._discard)

    def _append(
        self, frames: Mapping[int, Sequence[Buffer]], headers: Mapping[int, bytes] | None
    ) -> dict[int, ShardFailure]:
        with self._lock:
            if self._discarded:
                return {}
            failures: dict[int, ShardFailure] = {}
            whole = self._pending is None and headers is not None
            if self._pending is None:
                self._pending, failures = _each(self._stores, lambda i, store: self._create(i, store, whole))
            if headers is None:
                _, found = _each(self._pending, _append(frames))
            else:
                found = self._publish(headers, frames)
            # Failed shards are discarded and removed from the group.
            for index in found:
                self._pending.pop(index).discard()
            return failures | found

    def _publish(self, headers: Mapping[int, bytes], frames: Mapping[int, Sequence[Buffer]]) -> dict[int, ShardFailure]:
        """Publish the pending shards and return the failures.

        Their fsyncs overlap if possible, because for a large body they take longer than everything else.
        """
        assert self._pending is not None
        if (publish_all := next(iter(self._stores.values())).together()) is not None:
            found = publish_all(self._pending, headers, frames)
            if found is not None:
                return found
        write = _publish(headers, frames)
        parts = [partial(_each, {index: shard}, write) for index, shard in self._pending.items()]
        return {index: failure for _, failures in self._executor.share(parts) for index, failure in failures.items()}

    def _abandon(self) -> None:
        with self._lock:
            for shard in (self._pending or {}).values():
                shard.abandon()

    def _discard(self) -> None:
        with self._lock:
            pending, self._pending = self._pending or {}, {}
            for shard in pending.values():
                shard.discard()


def _append(frames: Mapping[int, Sequence[Buffer]]) -> Callable[[int, PendingShard], None]:
    return lambda index, shard: shard.append(frames[index])


def _publish(
    headers: Mapping[int, bytes], frames: Mapping[int, Sequence[Buffer]]
) -> Callable[[int, PendingShard], None]:
    return lambda index, shard: shard.publish(headers[index], frames.get(index, ()))


class _LocalReadGroup:
    """Reads the shards of one blob on one drive, opening each on first use. Reads may run concurrently."""

    network = None
    progressed_at = 0.0

    def __init__(self, executor: DriveExecutor, blob_id: UUID, stores: Mapping[int, StoreFiles]) -> None:
        self._executor = executor
        self._blob_id = blob_id
        self._stores = stores
        self._lock = threading.Lock()
        self._open: dict[int, OpenShard] = {}
        self._active = 0
        self._closed = False

    @property
    def indexes(self) -> Sequence[int]:
        return tuple(self._stores)

    @property
    def near(self) -> bool:
        return True

    @property
    def suspect(self) -> bool:
        return self._executor.is_avoided

    @property
    def latency_seconds(self) -> float:
        return self._executor.reads.latency_seconds

    async def read(
        self, indexes: Sequence[int], extents: Sequence[Extent], *, signed: bool = True
    ) -> Mapping[int, list[bytes] | ShardFailure]:
        try:
            with tracing.tracer.step("read shards", drive=self._executor.name):
                return await self._executor.read(lambda: self._read(indexes, extents))
        except StoreFailed as failure:
            return dict.fromkeys(indexes, drop_tracebacks(failure))

    def close(self) -> None:
        """Close the files now, or when the last running read finishes."""
        with self._lock:
            self._closed = True
        self._close_if_idle()

    def _read(self, indexes: Sequence[int], extents: Sequence[Extent]) -> dict[int, list[bytes] | ShardFailure]:
        with self._lock:
            if self._closed:
                return {index: StoreFailed("the read was given up") for index in indexes}
            self._active += 1
            shards, failures = _each({i: self._stores[i] for i in indexes}, self._opened)
        try:
            found, unread = _each(shards, lambda _index, shard: shard.read(extents))
            return {**found, **failures, **unread}
        finally:
            with self._lock:
                self._active -= 1
            self._close_if_idle()

    def _opened(self, index: int, store: StoreFiles) -> OpenShard:
        if index not in self._open:
            self._open[index] = store.open(self._blob_id, index)
        return self._open[index]

    def _close_if_idle(self) -> None:
        with self._lock:
            if not self._closed or self._active:
                return
            shards, self._open = self._open, {}
        for shard in shards.values():
            shard.close()
