"""Answers the calls of a region that pulls changes from this one."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Mapping
from contextlib import aclosing
from datetime import datetime
from functools import partial
from typing import Any, Final
from uuid import UUID

from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.standby import ItemName, Role
from dataplane.contracts.storage import Encryption
from dataplane.crypto.envelope import Envelope
from dataplane.errors import DomainError, ObjectDamaged, ReadTimedOut, TierUnavailable
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.packs.moves import PackMoves
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.standby import change_rows, items, pair_rows
from dataplane.metadata.standby.change_rows import Change, Outcome
from dataplane.metadata.standby.pair_rows import Pair
from dataplane.shards.reading.coded_segments import read_content
from dataplane.shards.reading.fragments import TooFewFragmentsError
from dataplane.shards.reading.packed import read_packed
from dataplane.shards.reading.reader import ShardReader
from dataplane.standby.channel import REQUEST, Frame, MessageReader, MessageWriter
from dataplane.tiers.store import TierStore

WAIT_SECONDS: Final = 2.0
"""The time for which a call waits for changes."""
OTHER_ROLE: Final = "other role"
UNREADABLE: Final = "unreadable"
GONE: Final = "gone"
"""The causes of errors that another node of the region would report too."""

_POLL_SECONDS: Final = 0.2
_MAX_AGE_SECONDS: Final = 300
_MAX_REQUEST_BYTES: Final = 16 << 20
_MAX_ROUND_BYTES: Final = 4 << 20
_ITEMS_PER_READ: Final = 100
_READ_FAILURES: Final = (ObjectDamaged, ReadTimedOut, TierUnavailable, TooFewFragmentsError)
_PULLER_ROLES: Final[Mapping[str, Role]] = {Role.SERVING: Role.FOLLOWING, Role.RETURNING: Role.SERVING}

Request = dict[str, Any]
Frames = AsyncGenerator[Frame]


class _CallRefused(Exception):
    def __init__(self, message: str, cause: str = "") -> None:
        super().__init__(message)
        self.cause = cause


class StandbyProvider:
    def __init__(self, pool: MetadataPool, reader: ShardReader, tiers: TierStore, envelope: Envelope) -> None:
        self._pool = pool
        self._reader = reader
        self._tiers = tiers
        self._envelope = envelope
        self._operations: dict[str, Callable[[Request], Frames]] = {
            "wait": self._wait,
            "exchange": self._exchange,
            "bodies": self._bodies,
            "blob": self._blob,
        }

    async def accept(self, body: AsyncIterable[bytes]) -> AsyncGenerator[bytes]:
        """Verify a request, and return its response. Raises `DecryptionError` or `EncryptionKeyMissing`."""
        reader = MessageReader(self._envelope, REQUEST, body)
        [request] = [frame async for frame in reader.frames(_MAX_REQUEST_BYTES)]
        assert isinstance(request, dict)
        return self._respond(request, MessageWriter(self._envelope, reader.response_binding))

    async def _respond(self, request: Request, writer: MessageWriter) -> AsyncGenerator[bytes]:
        yield writer.begin()
        try:
            if abs(difference := time.time() - request["time"]) > _MAX_AGE_SECONDS:
                raise _CallRefused(f"The clocks of the regions differ by {abs(difference):.0f} seconds. Set them.")
            async with aclosing(self._operations[request["operation"]](request)) as frames:
                async for frame in frames:
                    yield writer.write(frame)
        except _CallRefused as error:
            yield writer.write({"error": str(error), "cause": error.cause})
        except _READ_FAILURES as error:
            yield writer.write({"error": f"The content cannot be read: {error}", "cause": UNREADABLE})
        except DomainError as error:
            yield writer.write({"error": str(error), "cause": ""})
        yield writer.end()

    async def _wait(self, request: Request) -> Frames:
        """Name the buckets that have changes for the caller, as soon as there are any."""
        names, skipped, deadline = request["names"], set(request["skipped"]), time.monotonic() + WAIT_SECONDS
        if not await change_rows.has_partner(self._pool, names):
            raise _CallRefused("It has no bucket that is paired with this region.", OTHER_ROLE)
        while True:
            found = [each for each in await change_rows.backlogs(self._pool) if each.partner in names]
            due = [each.bucket_id for each in found if each.is_due and each.bucket_id not in skipped]
            if due or time.monotonic() >= deadline:
                yield {"due": due, "delays": {each.bucket_id: each.seconds for each in found}}
                return
            await asyncio.sleep(_POLL_SECONDS)

    async def _exchange(self, request: Request) -> Frames:
        yield await self._pool.transaction(partial(_exchange, request=request), what="a standby's round")

    async def _bodies(self, request: Request) -> Frames:
        """Send the inline and packed bodies of those versions that are still as the caller has seen them."""
        wanted = {row_id: (datetime.fromisoformat(created), etag) for row_id, created, etag in request["versions"]}
        loaded = [each.version for each in await PackMoves(self._pool).load(list(wanted))]
        versions = [each for each in loaded if (each.last_modified, each.etag) == wanted[each.row_id]]
        for frames in await asyncio.gather(*map(self._body, versions)):
            for frame in frames:
                yield frame

    async def _body(self, version: ObjectVersion) -> list[Frame]:
        header: dict[str, Any] = {"row_id": version.row_id}
        if (packed := version.packed) is not None:
            header |= {"original_blob_id": packed.original_blob_id, "wanted_profile": packed.pack.wanted_profile}
        try:
            body = version.inline if packed is None else await read_packed(self._reader, packed)
        except _READ_FAILURES as error:
            return [header | {"problem": f"The content cannot be read: {error}"}]
        if body is None:
            return []
        return [header | {"is_packed": packed is not None, "key": _describe(body.encryption)}, bytes(body.data)]

    async def _blob(self, request: Request) -> Frames:
        blob_id = UUID(request["id"])
        if (blob := (await BackupRows(self._pool).blobs([blob_id])).get(blob_id)) is None:
            raise _CallRefused("The content has been deleted.", GONE)
        kept = {name: getattr(blob, name) for name in ("size", "segment_bytes", "original_size", "chunk_bytes")}
        yield kept | {
            "key": _describe(blob.encryption),
            "content_hash": blob.content_hash.hex(),
            "wanted_profile": blob.wanted_profile,
        }
        content = self._tiers.segments(blob) if blob.is_remote else read_content(self._reader.transport, blob)
        async with aclosing(content) as segments:
            async for segment in segments:
                yield bytes(segment)


def _describe(key: Encryption | None) -> list[str] | None:
    return None if key is None else [key.key_id, key.wrapped_key.hex()]


async def _exchange(connection: Connection, request: Request) -> dict[str, Any]:
    """Take the outcomes of the caller's last round, and give it the next."""
    bucket_id, (begun, done) = request["bucket_id"], request["rounds"]
    pair = await pair_rows.read_pair(connection, bucket_id, locked=True)
    theirs = (request["pairing"], request["term"], request["role"])
    if pair is None or (str(pair.pairing), pair.term, _PULLER_ROLES.get(pair.role)) != theirs:
        raise _CallRefused("It has another role for the bucket.", OTHER_ROLE)
    if (was_restored := begun > pair.round_begun) or done < pair.round_done:
        await pair_rows.catch_up_with_restore(connection, pair, was_restored=was_restored)
        return {"restored": "provider" if was_restored else "puller", "rounds": [pair.round_begun, pair.round_done]}
    read_at = request["read_at"] and datetime.fromisoformat(request["read_at"])
    await change_rows.settle(connection, bucket_id, [Outcome(*each) for each in request["outcomes"]], read_at)
    await change_rows.add(connection, bucket_id, [ItemName(*each) for each in request["names"]])
    is_scanning = await change_rows.continue_scan(connection, bucket_id)
    changes = await change_rows.due(connection, bucket_id) if request["wants_more"] else []
    described = await _describe_changes(connection, pair, changes)
    settings = await items.read_settings(connection, bucket_id)
    progress = await change_rows.progress(connection, bucket_id)
    number = max(pair.round_begun + 1, progress.microseconds) if changes else pair.round_begun
    returned = (
        {"role": Role.FOLLOWING, "is_outdated": False} if pair.role == Role.RETURNING and progress.is_empty else {}
    )
    await pair_rows.record(connection, pair, round_begun=number, round_done=done, **returned)
    return {
        "round": number,
        "read_at": progress.began.isoformat(),
        "changes": described,
        "settings": settings,
        "comparison": pair.comparison,
        "is_scanning": is_scanning,
        "is_stuck": progress.is_stuck,
        "is_cleared": pair.is_cleared,
        "obstacle": pair.problem if pair.is_ending else "",
        "is_outdated": pair.is_outdated,
    }


async def _describe_changes(connection: Connection, pair: Pair, changes: list[Change]) -> list[Any]:
    """Return the first changes with their items' states. Versions with many parts make a round shorter."""
    described: list[Any] = []
    size = 0
    for start in range(0, len(changes), _ITEMS_PER_READ):
        chunk = changes[start : start + _ITEMS_PER_READ]
        states = await items.read_states(connection, pair.bucket_id, [each.name for each in chunk])
        for change in chunk:
            described.append([*change, states.get(change.name)])
            if (size := size + len(json.dumps(described[-1]))) > _MAX_ROUND_BYTES:
                return described
    return described
