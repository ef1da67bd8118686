"""pyiceberg and DuckDB share tables through the catalog. They reach the files only with vended credentials."""

from __future__ import annotations

import json
import os
import runpy
import uuid
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from pathlib import Path

import duckdb
import pyarrow as pa
from pyiceberg.catalog import Catalog, load_catalog
from pyiceberg.exceptions import CommitFailedException, CommitStateUnknownException, RESTError
from pyiceberg.table import Table
from pyiceberg.types import DoubleType
from scenario import expect, run

ENVIRONMENT = dict(os.environ)
URI = os.environ.pop("AWS_ENDPOINT_URL") + "/_iceberg"
KEY, SECRET = os.environ.pop("AWS_ACCESS_KEY_ID"), os.environ.pop("AWS_SECRET_ACCESS_KEY")
BUNDLE = os.environ.get("AWS_CA_BUNDLE")


def open_catalog(bucket: str, properties: dict[str, str], uri: str = URI) -> Catalog:
    return load_catalog("anvil", uri=uri, warehouse=bucket, ssl={"cabundle": BUNDLE or True}, **properties)


def load_extensions(database: duckdb.DuckDBPyConnection) -> None:
    database.execute("SET autoinstall_known_extensions = false")
    for name in ("httpfs", "avro", "iceberg"):
        (file,) = Path(import_module(f"duckdb_extension_{name}").__file__).parent.rglob("*.duckdb_extension")
        database.load_extension(str(file))
    if BUNDLE:
        database.execute(f"SET ca_cert_file = '{BUNDLE}'")


def open_duckdb(bucket: str) -> duckdb.DuckDBPyConnection:
    database = duckdb.connect()
    load_extensions(database)
    database.execute(
        f"ATTACH '{bucket}' AS lake (TYPE iceberg, ENDPOINT '{URI}', CLIENT_ID '{KEY}', CLIENT_SECRET '{SECRET}')"
    )
    return database


def rows(table: Table, snapshot_id: int | None = None) -> list[tuple[object, ...]]:
    return sorted(tuple(row.values()) for row in table.refresh().scan(snapshot_id=snapshot_id).to_arrow().to_pylist())


def share(bucket: str) -> None:
    catalog, database = open_catalog(bucket, {"credential": f"{KEY}:{SECRET}"}), open_duckdb(bucket)

    def select(source: str) -> list[tuple[object, ...]]:
        return database.execute(f"FROM lake.sales.{source} ORDER BY 1").fetchall()

    database.execute("CREATE SCHEMA lake.sales")
    data = pa.table({"id": [1, 2], "item": ["a", "b"]})
    with catalog.create_table_transaction("sales.orders", data.schema) as transaction:
        transaction.append(data)
    orders = catalog.load_table("sales.orders")
    first = orders.current_snapshot().snapshot_id
    orders.update_schema().add_column("price", DoubleType()).rename_column("item", "name").commit()
    orders.append(pa.table({"id": [3], "name": ["c"], "price": [1.5]}))
    expect(select("orders"), [(1, "a", None), (2, "b", None), (3, "c", 1.5)], "DuckDB after a schema change")
    expect(select(f"orders AT (VERSION => {first})"), [(1, "a"), (2, "b")], "DuckDB at an earlier snapshot")

    database.execute("CREATE TABLE lake.sales.items AS SELECT 1 AS id")
    items = catalog.load_table("sales.items")
    created = items.current_snapshot().snapshot_id
    database.execute("ALTER TABLE lake.sales.items ADD COLUMN note VARCHAR")
    database.execute(
        """BEGIN; INSERT INTO lake.sales.items VALUES (2, 'new'); DELETE FROM lake.sales.orders WHERE id = 1;
        INSERT INTO lake.sales.orders VALUES (4, 'd', 2.5); COMMIT"""
    )
    expect(rows(items), [(1, None), (2, "new")], "pyiceberg after a schema change")
    expect(rows(items, created), [(1,)], "pyiceberg at an earlier snapshot")
    expect(rows(orders), [(2, "b", None), (3, "c", 1.5), (4, "d", 2.5)], "pyiceberg after a transaction")

    orders.maintenance.expire_snapshots().by_id(first).commit()
    orders.update_spec().add_identity("name").commit()
    orders.append(pa.table({"id": [5], "name": ["e"], "price": [0.5]}))
    renamed = catalog.rename_table("sales.orders", "sales.all orders")
    expect(select('"all orders"'), rows(renamed), "both after expiry, partitioning and a rename")
    database.execute("DROP TABLE lake.sales.items")
    check_signatures(bucket)


def check_signatures(bucket: str) -> None:
    signing = {"rest.sigv4-enabled": "true", "rest.signing-name": "s3tables", "client.region": os.environ["AWS_REGION"]}
    catalog = open_catalog(bucket, {**signing, "client.access-key-id": KEY, "client.secret-access-key": SECRET})
    expect(catalog.list_tables("sales"), [("sales", "all orders")], "the tables")
    expect(len(rows(catalog.load_table("sales.all orders"))), 4, "the rows")
    for name in ("sales.süd ost", "sales.süd ost.x"):
        catalog.create_namespace(name)
    expect(catalog.list_namespaces("sales.süd ost"), [("sales", "süd ost", "x")], "a nested namespace")


def example(path: str) -> None:
    os.environ.update(ENVIRONMENT)
    load_extensions(duckdb.default_connection())
    runpy.run_path(path)


def write(bucket: str, journal: str, stop_file: str, *endpoints: str) -> None:
    """Append unique rows with one writer for each endpoint, and record the outcome of every attempt."""

    def writer(endpoint: str) -> None:
        catalog = open_catalog(bucket, {"credential": f"{KEY}:{SECRET}"}, f"{endpoint}/_iceberg")
        while not Path(stop_file).exists():
            number, outcome = uuid.uuid4().int >> 66, "committed"
            try:
                catalog.load_table("sales.orders").append(pa.table({"id": [number]}))
            except CommitFailedException:
                outcome = "conflict"
            except CommitStateUnknownException:
                outcome = "unknown"
            except RESTError, OSError:
                outcome = "unavailable"
            with open(journal, "a") as lines:
                lines.write(f"{number} {outcome}\n")

    with ThreadPoolExecutor(len(endpoints)) as pool:
        list(pool.map(writer, endpoints))


def read(bucket: str) -> None:
    table = open_catalog(bucket, {"credential": f"{KEY}:{SECRET}"}).load_table("sales.orders")
    print(json.dumps([number for (number,) in rows(table)]))


if __name__ == "__main__":
    run(share=share, example=example, write=write, read=read)
