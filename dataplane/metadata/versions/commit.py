"""Commits new versions of every kind in one statement. Only the plain puts of `put_batch.py` take another path.

The database function `change_keys` (functions.sql) takes the locks, applies the rules and makes room. The rest of the
statement has a snapshot from before the locks, so it must only insert.

Triggers add to every write. This package's docstring lists them, and `metadata.models` the invariants to keep.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from prometheus_client import Histogram
from psycopg import errors as pg
from psycopg.rows import TupleRow

from dataplane.contracts.objects import NewVersion, PartRecord, WriteConditions, WriteKind
from dataplane.errors import OperationAborted
from dataplane.metadata.database.arrays import BoolArray, Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import (
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    VERSION_PART,
    Statement,
    columns,
    statement,
)
from dataplane.metadata.journal.event_details import BATCH_ORIGIN, batch_origin_parameter, returned_details
from dataplane.metadata.models import ObjectVersionRow, VersionPartRow
from dataplane.metadata.records.rows import checksum_parameters, checksum_type_or_none, seal_or_none
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.batch_items import ITEM_TYPES, identity, item_blob_parameters, item_parameters
from dataplane.metadata.versions.blob_refs import blob_parameters, new_blobs, repair_parameters, repair_task
from dataplane.metadata.versions.change_requests import (
    ARRIVED,
    encode_json,
    encode_requests,
    put_request,
    replication_status,
)
from dataplane.metadata.versions.refusals import DECISIONS, Decision
from dataplane.telemetry.metrics import DATABASE_OTHER, DATABASE_PUT

MAX_ATTEMPTS = 100
"""The most attempts of a batch. One fails only if a plain put creates a key that the batch has just found absent."""

_JOURNAL_KINDS = {
    WriteKind.PUT: JournalKind.PUT,
    WriteKind.COPY: JournalKind.COPY,
    WriteKind.FORM: JournalKind.FORM,
}
_SENT_TYPES = ITEM_TYPES | {
    "checksum_type": "text",
    "legal_hold": "boolean",
    "acl": "text",
    "seal": "jsonb",
    "replication": "text",
    "part_count": "bigint",
}
_PART_COLUMNS = columns(
    VersionPartRow, "number", "size", "etag", "checksum_algorithm", "checksum_value", "checksum_type", "blob_id"
)


def _sent(name: str, kind: str) -> str:
    """Return the SQL for the element of an array parameter that belongs to a row of `decided`."""
    return f"(%({name})s::{'text' if kind == 'jsonb' else kind}[])[place]::{kind}"


def _commit_statement(content_ctes: str) -> Statement:
    values = {name: _sent(name, kind) for name, kind in _SENT_TYPES.items()} | {
        "id": "row_id",
        "bucket_id": "bucket",
        "key": "object_key",
        "version_id": "version",
        "created": "moment",
        "arrived": ARRIVED,
        "is_current": "is_latest",
        "retain_until": f"coalesce(default_until, {_sent('retain_until', 'timestamptz')})",
        "lock_mode": f"coalesce(default_mode, {_sent('lock_mode', 'text')})",
        "change": f"nextval('{JOURNAL_SEQUENCE}')",
    }
    return statement(
        f"""
        WITH decided AS MATERIALIZED (SELECT * FROM change_keys(%(requests)s::text::jsonb))
        , fresh AS (
            INSERT INTO {OBJECT_VERSION} ({columns(ObjectVersionRow, *values)})
            SELECT {", ".join(values.values())} FROM decided WHERE row_id IS NOT NULL
            RETURNING id, size, etag, blob_id, change, {returned_details(BATCH_ORIGIN)}
        )
        , event AS (
            INSERT INTO {JOURNAL}
                (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
            SELECT change, bucket, size, size - coalesce(removed_size, 0), (removed_size IS NULL)::integer,
                {_sent("journal_kind", "bigint")}, object_key, version, etag, details
            FROM fresh JOIN decided ON row_id = fresh.id
        )
        {content_ctes}
        {DECISIONS}
        """
    )


COMMIT_BATCH = _commit_statement(f", new_blob AS ({new_blobs('b.id = ANY (ARRAY(SELECT blob_id FROM fresh))')})")
COMMIT_SINGLE = _commit_statement(
    f"""
    , new_blob AS ({new_blobs("EXISTS (SELECT FROM fresh)")})
    , repair AS ({repair_task("fresh")})
    , parts AS (
        INSERT INTO {VERSION_PART} (version_row_id, {_PART_COLUMNS}, start)
        SELECT (SELECT id FROM fresh), {_PART_COLUMNS}, sum(size) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) - size
        FROM json_populate_recordset(NULL::{VERSION_PART}, %(parts)s::text::json) WHERE EXISTS (SELECT FROM fresh)
    )
    """
)


class Put(NamedTuple):
    new: NewVersion
    conditions: WriteConditions
    upload_id: str | None = None
    """The multipart upload that this put completes, and that holds its parts."""

    @property
    def is_batchable(self) -> bool:
        """Whether the content is an inline body or one complete new blob."""
        return self.upload_id is None and not (self.new.parts or self.new.shared or self.new.owed_shards)


async def commit_batch(pool: MetadataPool, batch: Sequence[Put], *, is_deferrable: bool = False) -> list[Decision]:
    """Commit batchable puts of distinct keys, or any single put. Return one decision for each, in order."""
    order = sorted(range(len(batch)), key=lambda place: identity(batch[place].new))
    query, parameters = commit_query([batch[place] for place in order], is_deferrable=is_deferrable)
    rows = await fetch_inserting(pool, query, parameters, timed_as=DATABASE_PUT)
    return [Decision(*row) for _, row in sorted(zip(order, rows, strict=True))]


async def fetch_inserting(
    pool: MetadataPool, query: Statement, parameters: dict[str, Any], *, timed_as: Histogram = DATABASE_OTHER
) -> list[TupleRow]:
    """Run a statement that may create keys, and repeat it if a plain put has created one of them first."""
    for _ in range(MAX_ATTEMPTS):
        try:
            return await pool.fetch(query, parameters, timed_as=timed_as)
        except pg.UniqueViolation as error:
            # Plain puts take no key lock, and an absent key has no row to lock.
            if error.diag.constraint_name != "object_version_current":
                raise
    raise OperationAborted("the object")


def commit_query(puts: Sequence[Put], *, is_deferrable: bool = False) -> tuple[Statement, dict[str, Any]]:
    """Return the statement and its parameters for puts that are sorted by bucket and key."""
    items = [put.new for put in puts]
    attributes = [new.attributes for new in items]
    kinds = [_JOURNAL_KINDS[put.new.kind] if put.upload_id is None else JournalKind.COMPLETE_UPLOAD for put in puts]
    parameters: dict[str, Any] = {
        **item_parameters(items),
        **item_blob_parameters(items),
        **batch_origin_parameter(items),
        "requests": encode_requests([put_request(*put) for put in puts], is_deferrable=is_deferrable),
        "checksum_type": TextArray([checksum_type_or_none(new.checksum) for new in items]),
        "retain_until": TimeArray([each.retain_until for each in attributes]),
        "lock_mode": TextArray([each.lock_mode or None for each in attributes]),
        "legal_hold": BoolArray([each.legal_hold for each in attributes]),
        "acl": TextArray([each.acl or None for each in attributes]),
        "seal": TextArray([seal_or_none(each.seal) for each in attributes]),
        "replication": TextArray([replication_status(put.conditions) for put in puts]),
        "part_count": Int8Array([len(new.parts) for new in items]),
        "journal_kind": Int8Array(kinds),
    }
    if all(put.is_batchable for put in puts):
        return COMMIT_BATCH, parameters
    [(new, _, upload_id)] = puts
    return COMMIT_SINGLE, {
        **parameters,
        **blob_parameters(new.blobs if upload_id is None and not new.shared else []),
        **repair_parameters(new.blob, new.owed_shards),
        "checksum_value": TextArray([checksum_parameters(new.checksum)["checksum_value"]]),
        "parts": encode_json([part_fields(part) for part in new.parts] if upload_id is None else []),
    }


def part_fields(part: PartRecord) -> dict[str, Any]:
    fields = {"number": part.number, "size": part.size, "etag": part.etag, "blob_id": str(part.blob.id)}
    return fields | checksum_parameters(part.checksum)
