"""Creates, validates and updates table metadata with pyiceberg. The functions block, and touch no table file.

Only this module imports pyiceberg. A worker imports it on first use, through `TableCatalog.run_format`.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

import pydantic
from pydantic_core import from_json, to_json
from pyiceberg.exceptions import CommitFailedException
from pyiceberg.partitioning import PARTITION_FIELD_ID_START, PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.table import update as iceberg
from pyiceberg.table.metadata import (
    TableMetadata,
    TableMetadataUtil,
    TableMetadataV1,
    TableMetadataV2,
    new_table_metadata,
)
from pyiceberg.table.sorting import SortOrder

from dataplane.tables import history
from dataplane.tables.documents import (
    Document,
    MetadataFile,
    TableChange,
    check_metadata_size,
    field,
    list_field,
    properties_field,
)
from dataplane.tables.errors import CatalogError, bad_request, conflict
from dataplane.tables.load_rules import load_problems, log_problems
from dataplane.tables.names import DEFAULT_PREFIX, location_of, require_inside, table_prefix

_UPDATE: Final[pydantic.TypeAdapter[iceberg.TableUpdate]] = pydantic.TypeAdapter(iceberg.TableUpdate)
_REQUIREMENT: Final[pydantic.TypeAdapter[iceberg.TableRequirement]] = pydantic.TypeAdapter(iceberg.TableRequirement)
_PATH_PROPERTIES: Final = (
    "write.data.path",
    "write.metadata.path",
    "write.object-storage.path",
    "write.folder-storage.path",
)
_DEFINITIONS: Final = {
    "add-schema": ("schema_", "schemas", "schema_id"),
    "add-spec": ("spec", "partition_specs", "spec_id"),
    "add-sort-order": ("sort_order", "sort_orders", "order_id"),
}
"""For each update that adds a definition: its attribute in the update, its list in the metadata, and its ID."""
_SELECTIONS: Final = {
    "set-current-schema": ("add-schema", "schema_id"),
    "set-default-spec": ("add-spec", "spec_id"),
    "set-default-sort-order": ("add-sort-order", "sort_order_id"),
}
_LAST_ADDED: Final = -1


def create(bucket: str, request: Document) -> MetadataFile:
    """Return the first metadata of a table for the body of a creation request."""
    table_uuid, properties = uuid.uuid4(), properties_field(request, "properties")
    _check_version(properties.get("format-version", 2))
    location = field(request, "location", str, "") or location_of(bucket, f"{DEFAULT_PREFIX}{table_uuid}")
    list_field(field(request, "schema", dict), "fields", dict)
    with _validating("table definition"):
        partitions = list_field(field(request, "partition-spec", dict, {}), "fields", dict, [])
        numbered = [{**each, "field-id": number} for number, each in enumerate(partitions, PARTITION_FIELD_ID_START)]
        metadata = new_table_metadata(
            Schema.model_validate(request["schema"]),
            PartitionSpec.model_validate({"fields": numbered}),
            SortOrder.model_validate(field(request, "write-order", dict, {})),
            location.removesuffix("/"),
            properties,
            table_uuid,
        )
        document = _to_document(metadata)
        _refuse(load_problems(document, ()))
        return _to_file(bucket, document)


def validate(bucket: str, text: bytes) -> MetadataFile:
    """Validate an existing metadata file for registration."""
    with _validating("metadata file"):
        document = from_json(text, allow_inf_nan=False)
        _check_version(document["format-version"])
        _check_integer(document, "last-updated-ms")
        TableMetadataUtil.parse_obj(from_json(text))  # pyiceberg adds defaults to what it parses.
        file = _to_file(bucket, document)
        _check_snapshots(bucket, file.prefix, document.get("snapshots", ()))
        _refuse(load_problems(document, document.get("snapshots", ())))
        _refuse(log_problems(document))
        return MetadataFile(text, file.uuid, file.prefix)


def read_property(text: bytes, name: str, default: str) -> str:
    """Return a table property from validated metadata."""
    return str((from_json(text).get("properties") or {}).get(name, default))


def is_applied(text: bytes, change: TableChange) -> bool:
    """Return whether the table already has every snapshot that the change adds."""
    with _validating("commit"):
        added = [update["snapshot"] for update in change.updates_of("add-snapshot")]
        if not all(b"%d" % each["snapshot-id"] in text for each in added):
            return False  # An ordinary conflict needs no parsing.
        known = {each["snapshot-id"]: each["manifest-list"] for each in from_json(text).get("snapshots", ())}
        return all(known.get(each["snapshot-id"]) == each["manifest-list"] for each in added)


def commit(bucket: str, text: bytes, location: str, change: TableChange) -> MetadataFile:
    """Apply a change to the metadata at `location` if its requirements hold. `text` is empty for a new table."""
    with _validating("commit"):
        for upgrade in change.updates_of("upgrade-format-version"):
            _check_version(upgrade["format-version"])
        updates = [_UPDATE.validate_python(dict(update)) for update in change.updates]
        old = from_json(text) if text else {}
        base = TableMetadataUtil.parse_obj(history.without_history(old, change)) if old else None
        _check_requirements(base, change)
        start = base or _empty_metadata(bucket, change)
        _check_new_snapshots(start, updates)
        metadata = iceberg.update_table_metadata(start, tuple(_adapt_updates(start, updates)))
        if base is not None:
            _check_identity(bucket, base, metadata)
        new = _to_document(metadata)
        added = new["snapshots"][len(start.snapshots) :]
        removals = [each for each in updates if isinstance(each, iceberg.RemoveSnapshotsUpdate)]
        now_ms = time.time_ns() // 1_000_000
        history.merge_snapshots(new, old, {number for each in removals for number in each.snapshot_ids}, now_ms)
        expired = history.extend_metadata_log(new, old, location, now_ms) if old else ()
        new["last-updated-ms"] = history.update_time(new, now_ms)
        file = _to_file(bucket, new, expired)
        _check_snapshots(bucket, file.prefix, [update["snapshot"] for update in change.updates_of("add-snapshot")])
        if problems := list(load_problems(new, added)):
            # A table that an earlier release has accepted stays writable, so that a commit can also correct it.
            inherited = set(load_problems(old, ())) if old else set()
            _refuse(problem for problem in problems if problem not in inherited)
        return file


@contextmanager
def _validating(subject: str) -> Iterator[None]:
    """Report the block's errors as invalid input. pyiceberg raises many built-in exception types for it."""
    try:
        yield
    except CatalogError, MemoryError:
        raise
    except CommitFailedException as error:
        raise conflict(f"{error}. Load the table and try again.") from None
    except Exception as error:
        raise bad_request(f"The {subject} is not valid: {_describe(error):.600}") from error


def _describe(error: Exception) -> str:
    if isinstance(error, pydantic.ValidationError):
        first = error.errors(include_url=False, include_input=False)[0]
        return f"{'.'.join(map(str, first['loc']))}: {first['msg']}".removeprefix(": ")
    if isinstance(error, StopIteration):
        return "the table needs a current schema and a default partition spec"
    return f"the field {error} is missing" if isinstance(error, KeyError) else str(error)


def _refuse(problems: Iterable[str]) -> None:
    for problem in problems:
        raise ValueError(f"{problem}. Engines such as Spark and Trino could not load the table.")


def _check_version(version: object) -> None:
    if str(version) not in ("1", "2"):
        raise bad_request(f"The table format version {version!r:.20} is not supported. Use version 1 or 2.")


def _check_integer(document: Document, name: str) -> None:
    if type(document[name]) is not int or not -(1 << 63) <= document[name] < 1 << 63:
        raise ValueError(f"{name} must be a 64-bit integer, not {document[name]!r}")


def _check_snapshots(bucket: str, prefix: str, snapshots: Sequence[Document]) -> None:
    for snapshot in snapshots:
        _check_integer(snapshot, "snapshot-id")
        _check_integer(snapshot, "timestamp-ms")
        require_inside(bucket, prefix, snapshot["manifest-list"], "manifest list")


def _check_requirements(base: TableMetadata | None, change: TableChange) -> None:
    for requirement in map(_REQUIREMENT.validate_python, change.requirements):
        # pyiceberg would refuse a new branch in a table without snapshots, which the protocol allows.
        is_new_ref = (
            isinstance(requirement, iceberg.AssertRefSnapshotId)
            and requirement.snapshot_id is None
            and (base is None or requirement.ref not in base.refs)
        )
        if not is_new_ref:
            requirement.validate(base)


def _check_new_snapshots(base: TableMetadata, updates: Sequence[iceberg.TableUpdate]) -> None:
    """Report a conflict if a concurrent commit, possibly to another branch, took a snapshot's ID or sequence number."""
    last = getattr(base, "last_sequence_number", 0)
    for snapshot in (each.snapshot for each in updates if isinstance(each, iceberg.AddSnapshotUpdate)):
        if base.snapshot_by_id(snapshot.snapshot_id) is not None:
            raise CommitFailedException(f"The snapshot {snapshot.snapshot_id} already exists")
        if last and (snapshot.sequence_number or 0) <= last:
            raise CommitFailedException(f"The sequence number {snapshot.sequence_number} is not above {last}")


def _check_identity(bucket: str, old: TableMetadata, new: TableMetadata) -> None:
    if new.table_uuid != old.table_uuid:
        raise bad_request(f"The table's UUID cannot change from {old.table_uuid} to {new.table_uuid}.")
    if table_prefix(bucket, new.location) != table_prefix(bucket, old.location):
        raise bad_request(f"A table cannot move to {new.location!r}. Create a table there, and copy the rows.")


def _empty_metadata(bucket: str, change: TableChange) -> TableMetadata:
    table_uuid = next((uuid.UUID(each["uuid"]) for each in change.updates_of("assign-uuid")), uuid.uuid4())
    location = location_of(bucket, f"{DEFAULT_PREFIX}{table_uuid}")
    fields: dict[str, Any] = {"table_uuid": table_uuid, "location": location, "last_column_id": 0}
    if any(each["format-version"] == 1 for each in change.updates_of("upgrade-format-version")):
        return TableMetadataV1.model_construct(schema_=Schema(), **fields)
    return TableMetadataV2.model_construct(**fields)


def _adapt_updates(base: TableMetadata, updates: Sequence[iceberg.TableUpdate]) -> Iterator[iceberg.TableUpdate]:
    """Rewrite the updates that other clients send but pyiceberg, which applies only its own, would mishandle."""
    known = {
        (action, getattr(each, id_name)): each
        for action, (_, list_name, id_name) in _DEFINITIONS.items()
        for each in getattr(base, list_name)
    }
    last_added: dict[str, int] = {}
    for update in updates:
        if update.action in _DEFINITIONS:
            attribute, _, id_name = _DEFINITIONS[update.action]
            added = getattr(update, attribute)
            number = last_added[update.action] = getattr(added, id_name)
            existing = known.setdefault((update.action, number), added)
            if existing is added:
                yield update
            elif existing != added:
                raise CommitFailedException(f"The ID {number} of {update.action} belongs to another definition")
        elif update.action in _SELECTIONS:
            action, id_name = _SELECTIONS[update.action]
            is_relative = getattr(update, id_name) == _LAST_ADDED and action in last_added
            yield update.model_copy(update={id_name: last_added[action]}) if is_relative else update
        elif isinstance(update, iceberg.RemovePropertiesUpdate):  # Removing an absent property is not an error.
            names = dict.fromkeys(update.removals, "")
            yield iceberg.SetPropertiesUpdate(updates=names)
            yield iceberg.RemovePropertiesUpdate(removals=list(names))
        elif not isinstance(update, iceberg.RemoveSnapshotsUpdate):  # `history` removes snapshots.
            yield update


def _to_document(metadata: TableMetadata) -> Document:
    """Return the metadata as JSON values, after checking that a client can read it back."""
    schema = metadata.schema()
    schema.check_format_version_compatibility(metadata.format_version)
    metadata.spec().check_compatible(schema)
    document: Document = from_json(metadata.model_dump_json())
    document["sort-orders"] = document["sort-orders"] or [{"order-id": 0, "fields": []}]
    if metadata.format_version == 1:  # pyiceberg does not update these copies.
        document["schema"] = from_json(schema.model_dump_json())
        document["partition-spec"] = from_json(metadata.spec().model_dump_json())["fields"]
    TableMetadataUtil.parse_obj(dict(document))
    return document


def _to_file(bucket: str, document: Document, expired: tuple[str, ...] = ()) -> MetadataFile:
    prefix, properties = table_prefix(bucket, document["location"]), document.get("properties", {})
    history.previous_versions(properties)  # An invalid value would make every later commit fail.
    for name in _PATH_PROPERTIES:
        if name in properties:
            require_inside(bucket, prefix, properties[name], name)
    text = to_json(document)
    check_metadata_size(len(text))
    return MetadataFile(text, str(uuid.UUID(document["table-uuid"])), prefix, expired)
