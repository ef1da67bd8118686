"""Spark shares Iceberg tables with pyiceberg and DuckDB. Run it with `spark-submit`."""

from __future__ import annotations

import pyarrow as pa
from iceberg_program import KEY, SECRET, URI, open_catalog, open_duckdb, rows
from pyspark.sql import SparkSession
from scenario import expect, run


def share(bucket: str) -> None:
    settings = {
        "spark.sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
        "spark.sql.catalog.lake": "org.apache.iceberg.spark.SparkCatalog",
        "spark.sql.catalog.lake.type": "rest",
        "spark.sql.catalog.lake.uri": URI,
        "spark.sql.catalog.lake.warehouse": bucket,
        "spark.sql.catalog.lake.credential": f"{KEY}:{SECRET}",
        "spark.sql.catalog.lake.header.X-Iceberg-Access-Delegation": "vended-credentials",
        "spark.sql.shuffle.partitions": "1",
        "spark.ui.enabled": "false",
    }
    spark = SparkSession.builder.config(map=settings).getOrCreate()
    spark.sparkContext.setLogLevel("WARN")

    def sql(text: str) -> list[tuple[object, ...]]:
        return sorted(map(tuple, spark.sql(text).collect()))

    sql("CREATE NAMESPACE lake.sales")
    sql("CREATE TABLE lake.sales.orders PARTITIONED BY (item) AS SELECT 1L AS id, 'a' AS item")
    sql("ALTER TABLE lake.sales.orders ADD COLUMN price double")
    table = open_catalog(bucket, {"credential": f"{KEY}:{SECRET}"}).load_table("sales.orders")
    first = table.current_snapshot().snapshot_id
    table.append(pa.table({"id": [2], "item": ["a"], "price": [1.5]}))
    sql("REFRESH TABLE lake.sales.orders")
    expected = [(1, "a", None), (2, "a", 1.5)]
    expect(sql("SELECT * FROM lake.sales.orders"), expected, "Spark after pyiceberg's append")
    expect(sql(f"SELECT * FROM lake.sales.orders VERSION AS OF {first}"), [(1, "a")], "an earlier snapshot")

    files = [task.file.file_path for task in table.scan().plan_files()]
    sql("CALL lake.system.rewrite_data_files(table => 'sales.orders', options => map('rewrite-all', 'true'))")
    sql("CALL lake.system.expire_snapshots('sales.orders', TIMESTAMP '2100-01-01 00:00:00')")
    expect((rows(table), len(table.snapshots())), (expected, 1), "pyiceberg after compaction and expiry")
    expect([table.io.new_input(path).exists() for path in files], [False, False], "the compacted files")

    sql("REPLACE TABLE lake.sales.orders AS SELECT 3L AS id, 'b' AS item")
    sql("ALTER TABLE lake.sales.orders RENAME TO sales.`all orders`")
    expect(open_duckdb(bucket).execute('FROM lake.sales."all orders"').fetchall(), [(3, "b")], "DuckDB")
    sql("DROP TABLE lake.sales.`all orders`")
    sql("DROP NAMESPACE lake.sales")


run(share=share)
