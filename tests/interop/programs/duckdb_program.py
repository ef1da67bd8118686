"""DuckDB: Parquet by SQL, written in parts and read by ranges, with the extension that `INSTALL httpfs` would fetch."""

from __future__ import annotations

import os
from pathlib import Path

import duckdb
import duckdb_extension_httpfs
from scenario import expect, run

(HTTPFS,) = Path(duckdb_extension_httpfs.__file__).parent.rglob("httpfs.duckdb_extension")
ROWS = 200_000


def objects(bucket: str) -> None:
    database = duckdb.connect()
    database.load_extension(str(HTTPFS))
    scheme, _, endpoint = os.environ["AWS_ENDPOINT_URL"].partition("://")
    if bundle := os.environ.get("AWS_CA_BUNDLE"):
        database.execute(f"SET ca_cert_file = '{bundle}'")
    database.execute(
        f"""CREATE SECRET anvil (type s3, endpoint '{endpoint}', url_style path, use_ssl {scheme == "https"},
        region '{os.environ["AWS_REGION"]}', key_id '{os.environ["AWS_ACCESS_KEY_ID"]}',
        secret '{os.environ["AWS_SECRET_ACCESS_KEY"]}')"""
    )
    database.execute(
        f"""CREATE TABLE sales AS
        SELECT i AS number, i % 4 AS region, md5(i::text) AS note FROM range({ROWS}) numbers(i)"""
    )
    database.execute(f"COPY sales TO 's3://{bucket}/a b/sales.parquet'")
    database.execute(f"COPY sales TO 's3://{bucket}/by region' (FORMAT parquet, PARTITION_BY region)")
    found = database.execute(f"SELECT note FROM 's3://{bucket}/a b/sales.parquet' WHERE number = 7").fetchall()
    expect(found, [("8f14e45fceea167a5a36dedd4bea2543",)], "one row")
    counted = database.execute(
        f"""SELECT region, count(*) FROM 's3://{bucket}/by region/*/*.parquet'
        WHERE region > 1 GROUP BY region ORDER BY region"""
    ).fetchall()
    expect(counted, [(2, ROWS // 4), (3, ROWS // 4)], "partitions that a pattern finds")
    database.execute(f"COPY (SELECT 1 AS one) TO 's3://{bucket}/one.csv'")
    expect(database.execute(f"SELECT * FROM 's3://{bucket}/one.csv'").fetchall(), [(1,)], "CSV")


run(objects=objects)
