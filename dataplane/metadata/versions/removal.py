"""Removes versions and adds delete markers in one statement. Only the deletes of `delete_batch.py` take another path.

As for puts (`commit.py`), the database function `change_keys` applies the rules, and the statement only inserts.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from psycopg.rows import TupleRow

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.change_origin import ChangeOrigin, current_origin
from dataplane.contracts.objects import DeleteItem, DeleteResult
from dataplane.errors import DomainError, NoSuchKey, NoSuchVersion
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.tables import JOURNAL, JOURNAL_SEQUENCE, OBJECT_VERSION, Statement, statement
from dataplane.metadata.journal.event_details import BATCH_ORIGIN, batch_origin_parameter, returned_details
from dataplane.metadata.records.version_ids import is_well_formed
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus
from dataplane.metadata.versions.change_requests import ARRIVED, delete_request, encode_requests, replication_status
from dataplane.metadata.versions.refusals import ABSENT, DECISIONS, Decision, refusal_error

BATCH_SIZE = 128
"""The most deletes per transaction. Each takes one of PostgreSQL's 64 locks per connection, which sessions share."""

Fetch = Callable[[Statement, dict[str, Any]], Awaitable[list[TupleRow]]]

DELETE_VERSIONS = statement(
    f"""
    WITH decided AS MATERIALIZED (
        SELECT *, bucket AS bucket_id, object_key AS key FROM change_keys(%(requests)s::text::jsonb)
    )
    , markers AS (
        INSERT INTO {OBJECT_VERSION}
            (id, bucket_id, key, version_id, created, is_current, delete_marker, replication, change, arrived)
        SELECT row_id, bucket_id, key, version, moment, is_latest, true, (%(replication)s::text[])[place],
            nextval('{JOURNAL_SEQUENCE}'), {ARRIVED}
        FROM decided WHERE row_id IS NOT NULL
        RETURNING id, change, {returned_details(BATCH_ORIGIN)}
    )
    , event AS (
        INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
        SELECT change, bucket_id, 0, -coalesce(removed_size, 0), (removed_size IS NULL)::integer,
            %(marker_kind)s::bigint, key, version, '', details
        FROM markers JOIN decided ON row_id = markers.id
        UNION ALL
        SELECT nextval('{JOURNAL_SEQUENCE}'), bucket_id, removed_size, -removed_size, -1, %(removal_kind)s::bigint, key,
            version, removed_etag, {BATCH_ORIGIN}
        FROM decided WHERE refusal IS NULL AND row_id IS NULL
    )
    {DECISIONS}
    """
)


@dataclass(frozen=True, slots=True)
class Delete:
    bucket_id: int
    item: DeleteItem
    origin: ChangeOrigin | None = field(default_factory=current_origin.get, compare=False)
    """The request behind this change. It is captured here because a batch commits in another task."""

    @property
    def key(self) -> str:
        return self.item.key

    def identity(self) -> tuple[int, str]:
        return self.bucket_id, self.item.key


def next_batch(items: dict[int, DeleteItem]) -> list[int]:
    """Return the places of the first deletes that can share a statement, keeping the order within each key."""
    places: list[int] = []
    taken: dict[str, set[str | None]] = {}
    for place, item in items.items():
        named = taken.setdefault(item.key, set())
        if named and (item.version_id is None or item.version_id in named or None in named):
            named.add(None)  # All later deletes of this key wait too.
            continue
        named.add(item.version_id)
        places.append(place)
        if len(places) == BATCH_SIZE:
            break
    return places


async def delete_versions(
    fetch: Fetch, batch: Sequence[Delete], *, expired: bool = False, is_deferrable: bool = False
) -> list[Decision]:
    """Perform deletes of distinct keys, or those of `next_batch`, and return one decision for each, in order.

    `expired` records them as lifecycle expirations, whose delete markers are never replicated.
    """
    order = sorted(range(len(batch)), key=lambda place: batch[place].identity())
    deletes = [batch[place] for place in order]
    statuses = [ReplicationStatus.EXCLUDED if expired else replication_status(each.item.conditions) for each in deletes]
    requests = [delete_request(each.bucket_id, each.item) for each in deletes]
    parameters = {
        "requests": encode_requests(requests, is_deferrable=is_deferrable),
        "replication": TextArray(statuses),
        "marker_kind": int(JournalKind.EXPIRED_MARKER if expired else JournalKind.DELETE_MARKER),
        "removal_kind": int(JournalKind.EXPIRED if expired else JournalKind.DELETE),
        **batch_origin_parameter(deletes),
    }
    return [Decision(*row) for _, row in sorted(zip(order, await fetch(DELETE_VERSIONS, parameters), strict=True))]


def delete_outcome(decision: Decision, bucket: BucketRecord, item: DeleteItem) -> DeleteResult | DomainError:
    if decision.refusal == ABSENT:
        return nothing_to_delete(item, is_versioned=bool(decision.versioning))
    if decision.refusal is not None:
        return refusal_error(decision, bucket, item.key, item.conditions)
    if item.version_id is None and decision.versioning:
        return DeleteResult(decision.version_id, delete_marker=True, existed=decision.found_marker is False)
    return DeleteResult(item.version_id, delete_marker=bool(decision.found_marker))


def nothing_to_delete(item: DeleteItem, *, is_versioned: bool) -> DeleteResult | DomainError:
    """Return the outcome of deleting an object or version that does not exist.

    Deletes are idempotent, except for an ID that no version can have had, and for If-Match, with which only one of two
    callers may succeed.
    """
    if item.version_id and not (is_versioned and is_well_formed(item.version_id)):
        return NoSuchVersion(item.key, item.version_id)
    if item.version_id is None and item.conditions.if_match is not None:
        return NoSuchKey(item.key)
    return DeleteResult(item.version_id, existed=False)
