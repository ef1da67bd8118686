"""Finds what would keep Iceberg's Java library, and so Spark, Trino and Flink, from loading a table.

pyiceberg accepts more than that library does. These rules work on plain JSON, because pyiceberg's models fill in
missing fields and convert wrong types.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final

from dataplane.tables.documents import Document
from dataplane.tables.json_shapes import INT, LONG, TEXTS, Shape, repeated, shape_problems
from dataplane.tables.schema_rules import definition_problems

TOLERATED_SKEW_MS: Final = 60_000
"""How far a time in a table's logs may step back."""

_TABLE: Final[Shape] = {
    "format-version": INT,
    "location": str,
    "last-updated-ms": LONG,
    "last-column-id": INT,
    "properties?": TEXTS,
    "current-snapshot-id??": LONG,
    "last-partition-id??": INT,
    "refs?": dict,
    "snapshots?": list,
    "statistics?": list,
    "partition-statistics?": list,
}
_VERSION_2: Final[Shape] = {
    "table-uuid": str,
    "last-sequence-number": LONG,
    "last-partition-id": INT,
    "schemas": list,
    "partition-specs": list,
    "sort-orders": list,
}
_SNAPSHOT: Final[Shape] = {
    "snapshot-id": LONG,
    "timestamp-ms": LONG,
    "sequence-number?": LONG,
    "parent-snapshot-id?": LONG,
    "summary?": TEXTS,
    "schema-id??": INT,
    "first-row-id??": LONG,
    "added-rows??": LONG,
}
_RETENTION: Final[Shape] = {"max-ref-age-ms??": LONG, "max-snapshot-age-ms??": LONG, "min-snapshots-to-keep??": INT}
_STATISTICS: Final[Shape] = {"snapshot-id": LONG, "statistics-path": str, "file-size-in-bytes": LONG}
_BLOB: Final[Shape] = {"type": str, "snapshot-id": LONG, "sequence-number": LONG, "fields": list, "properties?": TEXTS}
_LOGS: Final[dict[str, Shape]] = {
    "snapshot-log": {"timestamp-ms": LONG, "snapshot-id": LONG},
    "metadata-log": {"timestamp-ms": LONG, "metadata-file": str},
}


def load_problems(metadata: Document, snapshots: Sequence[Document]) -> Iterator[str]:
    """Describe each violation. Of the snapshots and their log, only `snapshots` are checked field by field."""
    is_version_1 = metadata["format-version"] == 1
    yield from shape_problems(metadata, _TABLE if is_version_1 else {**_TABLE, **_VERSION_2}, "the table")
    yield from definition_problems(metadata)
    yield from _snapshot_problems(snapshots, 0 if is_version_1 else metadata.get("last-sequence-number", 0))
    ids = [each["snapshot-id"] for each in metadata.get("snapshots") or ()]
    yield from (f"two snapshots have the ID {number}" for number in repeated(ids))
    yield from _ref_problems(metadata, set(ids))
    yield from _statistics_problems(metadata)


def log_problems(metadata: Document) -> Iterator[str]:
    """Describe the faults in the logs of a registered file. A commit puts the logs in order by itself."""
    for name, shape in _LOGS.items():
        entries = metadata.get(name) or ()
        for entry in entries:
            yield from shape_problems(entry, shape, f"an entry of {name}")
        for earlier, later in pairwise([*(entry["timestamp-ms"] for entry in entries), metadata["last-updated-ms"]]):
            if later < earlier - TOLERATED_SKEW_MS:
                yield f"the time steps back from {earlier} to {later} in {name} or between it and last-updated-ms"


def _snapshot_problems(snapshots: Iterable[Document], last_sequence_number: int) -> Iterator[str]:
    for snapshot in snapshots:
        subject = f"the snapshot {snapshot.get('snapshot-id')}"
        yield from shape_problems(snapshot, _SNAPSHOT, subject)
        if (number := snapshot.get("sequence-number") or 0) > last_sequence_number:
            yield f"{subject} has the sequence number {number}, but the table's last one is {last_sequence_number}"
        first, added = snapshot.get("first-row-id"), snapshot.get("added-rows")
        if min(first or 0, added or 0) < 0 or (first is not None and added is None):
            yield f"{subject} needs added-rows with its first-row-id, and neither can be negative"


def _ref_problems(metadata: Document, snapshot_ids: set[int]) -> Iterator[str]:
    refs, current = metadata.get("refs") or {}, metadata.get("current-snapshot-id")
    current = -1 if current is None else current
    if current >= 0 and current not in snapshot_ids:
        yield f"the current snapshot {current} does not exist"
    if "main" in refs and (current == -1 or refs["main"]["snapshot-id"] != current):
        yield f"main is at the snapshot {refs['main']['snapshot-id']}, but current-snapshot-id is {current}"
    for name, ref in refs.items():
        subject = f"the branch or tag {name!r}"
        yield from shape_problems(ref, {"snapshot-id": LONG, "type": str, **_RETENTION}, subject)
        if ref["snapshot-id"] not in snapshot_ids:
            yield f"{subject} names the snapshot {ref['snapshot-id']}, which does not exist"
        for setting in (each.rstrip("?") for each in _RETENTION):
            if ref.get(setting) is not None and ref[setting] <= 0:
                yield f"{setting} of {subject} must be positive, not {ref[setting]}"
            elif ref.get(setting) is not None and ref["type"] == "tag" and setting != "max-ref-age-ms":
                yield f"{setting} is only for branches, but {name!r} is a tag"


def _statistics_problems(metadata: Document) -> Iterator[str]:
    for file in metadata.get("partition-statistics") or ():
        yield from shape_problems(file, _STATISTICS, "a file of partition statistics")
    for file in metadata.get("statistics") or ():
        shape = {**_STATISTICS, "file-footer-size-in-bytes": LONG, "blob-metadata": list}
        yield from shape_problems(file, shape, "a file of statistics")
        for blob in file.get("blob-metadata") or ():
            yield from shape_problems(blob, _BLOB, "a blob of statistics")
            if not all(type(number) is int and number in INT for number in blob["fields"]):
                yield "the fields of a blob of statistics must be 32-bit integers"
