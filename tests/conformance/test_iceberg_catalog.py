"""The Iceberg REST catalog: namespaces, tables, commits, and invalid requests."""

from __future__ import annotations

import gzip
import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from dataplane.tables.documents import MAX_METADATA_BYTES, MAX_REQUEST_BYTES
from tests.support.iceberg import (
    ORDERS,
    SCHEMA,
    TABLES,
    Catalog,
    append,
    identifier,
    path_of,
    set_properties,
    staged_commit,
    updates,
)
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

REGISTER = "namespaces/sales/register"


@pytest.fixture
def catalog(s3_node: S3Node, bucket: str) -> Catalog:
    return Catalog(s3_node.main, bucket)


def files(catalog: Catalog) -> set[str]:
    listing = catalog.app.raw("GET", f"/{catalog.bucket}").xml
    return {f"s3://{catalog.bucket}/{key.text}" for key in listing.iter("Key")}


def snapshot_ids(table: Any, field: str = "snapshots") -> list[int]:
    return [each["snapshot-id"] for each in table["metadata"][field]]


def test_the_configuration_names_the_bucket(catalog: Catalog) -> None:
    for warehouse in (catalog.bucket, f"s3://{catalog.bucket}/"):
        assert catalog.call("GET", f"/v1/config?warehouse={warehouse}")["overrides"] == {"prefix": catalog.bucket}
    assert "Create the bucket first" in catalog.error("GET", "/v1/config?warehouse=absent")
    assert "names no warehouse" in catalog.error("GET", "/v1/config")
    assert catalog.error("GET", "namespaces/sales/views").startswith("406")


def test_namespaces_are_nested_and_listed_in_pages(catalog: Catalog) -> None:
    assert "Create it first" in catalog.error("POST", "namespaces", {"namespace": ["a", "ü +"]})
    for levels in (["a"], ["a", "ü +"], ["b"], ["c"]):
        catalog.call("POST", "namespaces", {"namespace": levels, "properties": {"old": "1"}})
    assert catalog.error("POST", "namespaces", {"namespace": ["a"]}).startswith("409 AlreadyExists")
    first = catalog.call("GET", "namespaces?pageToken=&pageSize=2")
    assert first["namespaces"] == [["a"], ["b"]]
    assert catalog.call("GET", f"namespaces?pageToken={first['next-page-token']}") == {"namespaces": [["c"]]}
    assert catalog.call("GET", "namespaces?parent=a") == {"namespaces": [["a", "ü +"]]}
    nested = "namespaces/a\x1fü +"
    changed = catalog.call("POST", f"{nested}/properties", {"updates": {"new": "2"}, "removals": ["old", "never"]})
    assert changed == {"updated": ["new"], "removed": ["old"], "missing": ["never"]}
    assert catalog.error("POST", f"{nested}/properties", {"updates": {"x": ""}, "removals": ["x"]}).startswith("422")
    assert catalog.error("POST", f"{nested}/properties", {"updates": {"x": "\0"}}).startswith("400")
    assert catalog.call("GET", nested)["properties"] == {"new": "2"}
    assert catalog.error("DELETE", "namespaces/a").startswith("409 NamespaceNotEmpty")
    catalog.call("DELETE", nested)
    assert [catalog.send("HEAD", path).status for path in (nested, "namespaces/a")] == [404, 204]
    assert catalog.error("GET", f"{nested}/tables").startswith("404 NoSuchNamespace")


def test_a_table_is_renamed_dropped_and_registered_without_moving_files(catalog: Catalog) -> None:
    first = catalog.create()
    table = catalog.call("POST", ORDERS, append(first))
    catalog.create("taken")
    assert catalog.error("POST", TABLES, {"name": "taken", "schema": SCHEMA}).startswith("409 AlreadyExists")
    rename = {"source": identifier("orders"), "destination": identifier("taken")}
    assert catalog.error("POST", "tables/rename", rename).startswith("409 AlreadyExists")
    assert "404" in catalog.error("POST", "tables/rename", rename | {"destination": identifier("x", "absent")})
    catalog.call("POST", "tables/rename", rename | {"destination": identifier("new")})
    assert catalog.call("GET", TABLES)["identifiers"] == [identifier("new"), identifier("taken")]
    assert [catalog.send("HEAD", path).status for path in (ORDERS, f"{TABLES}/new")] == [404, 204]
    assert catalog.error("DELETE", "namespaces/sales").startswith("409")
    request = {"name": "orders", "metadata-location": table["metadata-location"]}
    assert "overlaps another table" in catalog.error("POST", REGISTER, request)
    catalog.call("DELETE", f"{TABLES}/new")
    assert catalog.call("POST", REGISTER, request)["metadata"] == table["metadata"]
    earlier = request | {"metadata-location": first["metadata-location"]}
    assert catalog.error("POST", REGISTER, earlier).startswith("409")
    assert "another table" in catalog.error("POST", REGISTER, earlier | {"name": "taken", "overwrite": True})
    catalog.call("POST", REGISTER, earlier | {"overwrite": True})
    assert snapshot_ids(catalog.call("GET", ORDERS)) == []


def test_a_staged_table_exists_only_after_its_commit(catalog: Catalog) -> None:
    staged = catalog.create(**{"stage-create": True})["metadata"]
    assert catalog.error("GET", ORDERS).startswith("404 NoSuchTable") and not files(catalog)
    commit = staged_commit(staged["table-uuid"], staged["location"])
    catalog.call("POST", ORDERS, commit)
    assert catalog.call("GET", ORDERS)["metadata"]["table-uuid"] == staged["table-uuid"]
    assert catalog.error("POST", ORDERS, commit).startswith("409 CommitFailed")


def test_a_stale_commit_conflicts_but_a_repeated_one_does_not(catalog: Catalog) -> None:
    empty = catalog.create()
    commit = append(empty)
    latest = catalog.call("POST", ORDERS, append(catalog.call("POST", ORDERS, commit)))
    assert catalog.error("POST", ORDERS, append(empty)).startswith("409 CommitFailed")
    assert catalog.error("POST", ORDERS, append(empty, "audit")).startswith("409 CommitFailedException: The sequence")
    assert catalog.call("POST", ORDERS, commit) == latest


def test_concurrent_transactions_change_all_tables_or_none(catalog: Catalog) -> None:
    names = ["orders", "items"]
    tables = {name: catalog.create(name) for name in names}

    def commit(number: int) -> int:
        # Only the change of `orders` can conflict.
        changes = [append(tables["orders"]), set_properties({f"writer-{number}": "yes"})]
        named = [change | {"identifier": identifier(name)} for name, change in zip(names, changes, strict=True)]
        return catalog.send("POST", "transactions/commit", {"table-changes": named[:: (-1) ** number]}).status

    with ThreadPoolExecutor(8) as pool:
        statuses = list(pool.map(commit, range(8)))
    assert sorted(statuses) == [204] + [409] * 7
    assert catalog.call("GET", f"{TABLES}/items")["metadata"]["properties"] == {f"writer-{statuses.index(204)}": "yes"}
    assert len(snapshot_ids(catalog.call("GET", ORDERS))) == 1
    assert len(files(catalog)) == 4


def test_concurrent_compatible_commits_all_apply(catalog: Catalog) -> None:
    catalog.create()
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: catalog.call("POST", ORDERS, set_properties({name: ""})), "abcdefgh"))
    assert sorted(catalog.call("GET", ORDERS)["metadata"]["properties"]) == list("abcdefgh")


def test_only_one_of_several_nested_locations_is_created(catalog: Catalog) -> None:
    catalog.create()
    bodies = [{"name": f"t{n}", "schema": SCHEMA, "location": f"s3://{catalog.bucket}" + "/a" * n} for n in range(1, 7)]
    with ThreadPoolExecutor(6) as pool:
        assert sorted(pool.map(lambda body: catalog.send("POST", TABLES, body).status, bodies)) == [200] + [400] * 5


def test_history_is_rolled_back_and_expired(catalog: Catalog) -> None:
    table = catalog.create(
        properties={"write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "1"}
    )
    for _ in range(3):
        table = catalog.call("POST", ORDERS, append(table))
    first, second, third = snapshot_ids(table)
    commit = updates(
        {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": first},
        {"action": "remove-snapshots", "snapshot-ids": [second]},
        {"action": "remove-properties", "removals": ["absent"]},
    )
    new = catalog.call("POST", ORDERS, commit)
    assert (snapshot_ids(new), snapshot_ids(new, "snapshot-log")) == ([first, third], [third, first])
    assert new["metadata"]["current-snapshot-id"] == first
    assert files(catalog) == {table["metadata-location"], new["metadata-location"]}


def test_a_version_1_table_is_changed_and_upgraded(catalog: Catalog) -> None:
    catalog.call("POST", ORDERS, append(catalog.create(properties={"format-version": "1"})))
    renamed = {**SCHEMA, "schema-id": 1, "fields": [SCHEMA["fields"][0] | {"name": "number"}]}
    commit = updates({"action": "add-schema", "schema": renamed}, {"action": "set-current-schema", "schema-id": -1})
    for _ in range(2):
        metadata = catalog.call("POST", ORDERS, commit)["metadata"]
        assert (metadata["schema"]["fields"], len(metadata["schemas"])) == (renamed["fields"], 2)
    table = catalog.call("POST", ORDERS, updates({"action": "upgrade-format-version", "format-version": 2}))
    assert len(snapshot_ids(catalog.call("POST", ORDERS, append(table)))) == table["metadata"]["format-version"] == 2


def test_locations_outside_the_warehouse_or_in_another_table_are_refused(catalog: Catalog) -> None:
    root = f"s3://{catalog.bucket}"
    table = catalog.create(location=f"{root}/team/orders")
    refusals = {
        "outside the warehouse": ("s3://other/t", f"{root}-2/t", root, f"{root}/", "file:///tmp/t", "t"),
        "overlaps another table": (f"{root}/team", f"{root}/team/orders/", f"{root}/team/orders/data"),
        "ambiguous": (f"{root}/x/../team", f"{root}//team", f"{root}/te*", f"{root}/${{aws:username}}"),
        "parent of other tables": (f"{root}/tables",),
    }
    for message, locations in refusals.items():
        for location in locations:
            request = {"name": "new", "schema": SCHEMA, "location": location}
            assert message in catalog.error("POST", TABLES, request)
            assert message in catalog.error("POST", TABLES, request | {"stage-create": True})
            assert message in catalog.error("POST", f"{TABLES}/new", staged_commit("0" * 32, location))
    assert "cannot move" in catalog.error("POST", ORDERS, updates({"action": "set-location", "location": f"{root}/x"}))
    assert "outside the table" in catalog.error("POST", ORDERS, set_properties({"write.data.path": f"{root}/x"}))
    assert "outside the table" in catalog.error("POST", ORDERS, append({"metadata": {"location": f"{root}/x"}}))
    assert "outside the warehouse" in catalog.error(
        "POST", REGISTER, {"name": "x", "metadata-location": "s3://other/m"}
    )
    assert files(catalog) == {table["metadata-location"]}
    catalog.create("neighbor", location=f"{root}/team/orders2")


def test_invalid_requests_say_what_is_wrong(catalog: Catalog) -> None:
    table = catalog.create()
    cases = (
        (ORDERS, b"{", "not valid JSON"),
        (ORDERS, b"[" * 100_000, "not valid JSON"),
        (ORDERS, b" " * (MAX_REQUEST_BYTES + 1), "exceeds"),
        (ORDERS, {"updates": []}, "'requirements' must be a list"),
        (ORDERS, updates({"action": "explode"}), "explode"),
        (ORDERS, {"requirements": [{"type": "assert-luck"}], "updates": []}, "assert-luck"),
        (ORDERS, updates({"action": "add-snapshot", "snapshot": {"snapshot-id": 1}}), "manifest-list"),
        (ORDERS, updates({"action": "set-current-schema", "schema-id": 7}), "7 does not exist"),
        (ORDERS, updates({"action": "assign-uuid", "uuid": "0" * 32}), "cannot change"),
        (ORDERS, updates({"action": "upgrade-format-version", "format-version": 3}), "Use version 1 or 2"),
        (TABLES, {"name": "t", "schema": SCHEMA, "properties": {"format-version": "3"}}, "Use version 1 or 2"),
        (TABLES, {"name": "t"}, "'schema' must be an object"),
        (TABLES, {"name": "a/b", "schema": SCHEMA}, "not a table name"),
    )
    for path, body, message in cases:
        error = catalog.error("POST", path, body)
        assert error.startswith("400") and message in error
    assert files(catalog) == {table["metadata-location"]}


def test_only_valid_metadata_files_are_registered_and_served(catalog: Catalog) -> None:
    table = catalog.create()
    location, valid = table["metadata-location"], json.dumps(table["metadata"]).encode()
    request = {"name": "orders", "metadata-location": location, "overwrite": True}
    oversized = bytes(MAX_METADATA_BYTES + 1)
    cases = (
        (valid + b',"config":{}', "trailing characters"),
        (b"{}", "'format-version' is missing"),
        (oversized, "the limit is"),
        (gzip.compress(oversized, 1), "the limit is"),
        (json.dumps(table["metadata"] | {"location": f"s3://{catalog.bucket}/x"}).encode(), "outside the table"),
    )
    for content, message in cases:
        catalog.app.raw("PUT", path_of(location), body=content)
        assert message in catalog.error("POST", REGISTER, request)
    assert "was overwritten" in catalog.error("GET", ORDERS)
    catalog.app.raw("DELETE", path_of(location))
    assert "was deleted" in catalog.error("GET", ORDERS)
    catalog.app.raw("PUT", path_of(location), body=gzip.compress(valid))
    catalog.call("POST", ORDERS, append(catalog.call("POST", REGISTER, request)))


def test_a_purge_deletes_only_a_folder_that_belongs_to_the_table(catalog: Catalog) -> None:
    table, custom = catalog.create(), catalog.create("custom", location=f"s3://{catalog.bucket}/photos")
    neighbor = table["metadata"]["location"] + "-copy"
    for location in (neighbor, table["metadata"]["location"] + "/data/file"):
        catalog.app.raw("PUT", path_of(location))
    assert "may hold other objects" in catalog.error("DELETE", f"{TABLES}/custom?purgeRequested=true")
    catalog.call("DELETE", f"{ORDERS}?purgeRequested=True")
    kept = {neighbor, custom["metadata-location"], catalog.create()["metadata-location"]}
    wait_until(lambda: files(catalog) == kept, "the table's files are deleted")


def test_a_purge_is_refused_unless_garbage_collection_is_known_to_be_enabled(catalog: Catalog) -> None:
    purge = f"{ORDERS}?purgeRequested=true"
    catalog.create()
    for value in ("false", "FALSE", "yes", " true", ""):
        catalog.call("POST", ORDERS, set_properties({"gc.enabled": value}))
        assert f"gc.enabled={value!r}" in catalog.error("DELETE", purge)
    catalog.call("POST", ORDERS, set_properties({"gc.enabled": "True"}))
    catalog.call("DELETE", purge)
    wait_until(lambda: not files(catalog), "the table's files are deleted")

    catalog.app.raw("DELETE", path_of(catalog.create()["metadata-location"]))
    assert "drop the table without a purge" in catalog.error("DELETE", purge)
    catalog.call("DELETE", ORDERS)


def test_a_new_bucket_with_the_same_name_has_an_empty_catalog(catalog: Catalog, s3: Any) -> None:
    catalog.app.raw("DELETE", path_of(catalog.create()["metadata-location"]))
    s3.delete_bucket(Bucket=catalog.bucket)
    s3.create_bucket(Bucket=catalog.bucket)
    wait_until(lambda: catalog.send("GET", "namespaces").body == b'{"namespaces":[]}', "the new bucket is known")
