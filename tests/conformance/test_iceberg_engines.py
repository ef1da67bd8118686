"""A table stays loadable for the Java engines, whatever a writer sends."""

from __future__ import annotations

import copy
import json
import time
from typing import Any

import pytest

from tests.support.iceberg import ORDERS, SCHEMA, Catalog, append, path_of, set_properties, updates
from tests.support.identities import allow, document, new_user
from tests.support.s3_node import S3Node

YEAR_MS = 365 * 86_400_000
REGISTER = "namespaces/sales/register"


@pytest.fixture
def catalog(s3_node: S3Node, bucket: str) -> Catalog:
    return Catalog(s3_node.main, bucket)


def column(number: int, name: str, kind: Any = "long", **more: Any) -> dict[str, Any]:
    return {"id": number, "name": name, "type": kind, "required": False, **more}


def partition(name: str, transform: str = "identity", source: int = 1, number: int = 1000) -> dict[str, Any]:
    return {"name": name, "transform": transform, "source-id": source, "field-id": number}


def order(number: int, source: int = 1, transform: str = "identity") -> dict[str, Any]:
    field = {"source-id": source, "transform": transform, "direction": "asc", "null-order": "nulls-first"}
    return {"order-id": number, "fields": [field]}


def times_of(metadata: Any, log: str) -> list[int]:
    return [*(entry["timestamp-ms"] for entry in metadata[log]), metadata["last-updated-ms"]]


def register(catalog: Catalog, metadata: Any) -> tuple[str, str, Any]:
    location = f"{metadata['location']}/metadata/given.metadata.json"
    catalog.app.raw("PUT", path_of(location), body=json.dumps(metadata).encode())
    return "POST", REGISTER, {"name": "orders", "metadata-location": location, "overwrite": True}


@pytest.mark.parametrize("skew_ms", [-120_000, 120_000, 10 * YEAR_MS])
def test_a_wrong_clock_leaves_the_logs_in_order(catalog: Catalog, skew_ms: int) -> None:
    table = catalog.create()
    for skew in (0, skew_ms, 0):
        commit = append(table)
        commit["updates"][0]["snapshot"]["timestamp-ms"] += skew
        table = catalog.call("POST", ORDERS, commit)
    metadata = table["metadata"]
    for log in ("snapshot-log", "metadata-log"):
        assert times_of(metadata, log) == sorted(times_of(metadata, log))
    assert metadata["last-updated-ms"] <= time.time() * 1000
    assert metadata["snapshot-log"][0]["timestamp-ms"] == metadata["snapshots"][0]["timestamp-ms"], "for time travel"


def test_a_commit_corrects_times_from_the_future(catalog: Catalog) -> None:
    metadata = catalog.call("POST", ORDERS, append(catalog.create()))["metadata"]
    metadata["last-updated-ms"] = metadata["snapshot-log"][0]["timestamp-ms"] = metadata["last-updated-ms"] + YEAR_MS
    metadata = catalog.call("POST", ORDERS, append(catalog.call(*register(catalog, metadata))))["metadata"]
    assert len(metadata["snapshot-log"]) == 2
    assert max(times_of(metadata, "snapshot-log") + times_of(metadata, "metadata-log")) <= time.time() * 1000


def faulty_files(metadata: Any) -> dict[str, Any]:
    """Return variants of a table with one snapshot, each by a part of the message that must refuse it."""
    [snapshot], [entry] = metadata["snapshots"], metadata["snapshot-log"]
    ref = metadata["refs"]["main"]

    def schema(*fields: Any, **more: Any) -> dict[str, Any]:
        return {"schemas": [{"type": "struct", "schema-id": 0, "fields": [*SCHEMA["fields"], *fields], **more}]}

    def spec(*fields: Any) -> dict[str, Any]:
        return {"partition-specs": [{"spec-id": 0, "fields": list(fields)}]}

    changes = {
        "steps back": {"snapshot-log": [entry, entry | {"timestamp-ms": entry["timestamp-ms"] - 61_000}]},
        "last-updated-ms": {"last-updated-ms": entry["timestamp-ms"] - 61_000},
        "two snapshots": {"snapshots": [snapshot, snapshot]},
        "sequence number 9": {"snapshots": [snapshot | {"sequence-number": 9}]},
        "parent-snapshot-id": {"snapshots": [snapshot | {"parent-snapshot-id": None}]},
        "summary": {"snapshots": [snapshot | {"summary": {"operation": "append", "added-records": 1}}]},
        "current snapshot 5": {"current-snapshot-id": 5, "refs": {}},
        "current-snapshot-id is -1": {"current-snapshot-id": -1},
        "names the snapshot 5": {"refs": {"main": ref, "old": ref | {"snapshot-id": 5}}},
        "last-column-id": {"last-column-id": 1 << 31},
        "last-partition-id": {"last-partition-id": None},
        "properties": {"properties": {"retries": 3}},
        "two schemas": {"schemas": metadata["schemas"] * 2},
        "have the ID 1": schema(column(1, "other")),
        "multiple fields": schema(column(2, "id")),
        "lacks the field required": schema({"id": 2, "name": "other", "type": "long"}),
        "two fields": spec(partition("p"), partition("p", "bucket[2]", number=1001)),
        "no other column": schema(column(2, "other")) | spec(partition("other")),
        "cannot apply day": spec(partition("p", "day")),
        "positive": spec(partition("p", "bucket[0]")),
        "the column 7": {"sort-orders": [order(1, source=7)], "default-sort-order-id": 1},
        "another ID otherwise": {"sort-orders": [order(0)]},
    }
    return {message: copy.deepcopy(metadata | change) for message, change in changes.items()}


def test_a_file_that_java_refuses_is_not_registered(catalog: Catalog) -> None:
    metadata = catalog.call("POST", ORDERS, append(catalog.create()))["metadata"]
    errors = {message: catalog.error(*register(catalog, file)) for message, file in faulty_files(metadata).items()}
    assert {message: error for message, error in errors.items() if message not in error or error[:3] != "400"} == {}
    assert catalog.call(*register(catalog, metadata))["metadata"] == metadata


def test_a_commit_that_java_could_not_load_is_refused(catalog: Catalog) -> None:
    table = catalog.create(schema=SCHEMA | {"fields": [*SCHEMA["fields"], column(2, "note", "string")]})
    sort = [
        {"action": "add-sort-order", "sort-order": order(1, 2)},
        {"action": "set-default-sort-order", "sort-order-id": -1},
    ]
    catalog.call("POST", ORDERS, updates(*sort))
    drop = [
        {"action": "add-schema", "schema": SCHEMA | {"schema-id": 1}},
        {"action": "set-current-schema", "schema-id": -1},
    ]
    assert "source column" in catalog.error("POST", ORDERS, updates(*drop))
    commit = append(table)
    commit["updates"][0]["snapshot"]["parent-snapshot-id"] = 1 << 63
    assert "64-bit integer" in catalog.error("POST", ORDERS, commit)
    catalog.call("POST", ORDERS, set_properties({"still": "writable"}))


def test_a_reader_of_one_table_finds_its_metadata_tables(catalog: Catalog, s3_node: S3Node) -> None:
    for name in ("orders", "v1.2", "50%", "secret"):
        catalog.create(name)
    catalog.call("POST", "namespaces", {"namespace": ["sales", "orders"]})
    catalog.call("POST", "namespaces/sales\x1forders/tables", {"name": "hidden", "schema": SCHEMA})
    arn = f"arn:aws:s3tables:*:*:bucket/{catalog.bucket}/table/sales"
    policy = document(
        allow("s3tables:Get*", resource=[f"{arn}/orders", f"{arn}/v1.2", f"{arn}/50%"]),
        allow("s3:GetObject", resource=f"arn:aws:s3:::{catalog.bucket}/*"),
    )
    reader = Catalog(new_user(s3_node, policy)[1], catalog.bucket)
    for base, name in (("orders", "snapshots"), ("orders", "hidden"), ("v1.2", "files"), ("50%", "history")):
        assert reader.error("GET", f"namespaces/sales\x1f{base}/tables/{name}").startswith("404 NoSuchTableException")
        assert reader.send("HEAD", f"namespaces/sales\x1f{base}/tables/{name}").status == 404
    for base in ("secret", "absent"):
        assert reader.error("GET", f"namespaces/sales\x1f{base}/tables/snapshots").startswith("403")
