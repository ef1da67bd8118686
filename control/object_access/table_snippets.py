"""The lines that connect query engines to a bucket's catalog."""

from __future__ import annotations

from control.client_setup import SetupSnippet


def connection_snippets(endpoint: str, bucket: str) -> tuple[SetupSnippet, ...]:
    uri = f"{endpoint}/_iceberg"
    python = f"""import os
from pyiceberg.catalog import load_catalog

catalog = load_catalog("anvil", **{{
    "uri": "{uri}",
    "oauth2-server-uri": "{uri}/v1/oauth/tokens",
    "warehouse": "{bucket}",
    "credential": os.environ["AWS_ACCESS_KEY_ID"] + ":" + os.environ["AWS_SECRET_ACCESS_KEY"],
}})
print(catalog.list_namespaces())"""
    sql = f"""ATTACH '{bucket}' AS lake (
    TYPE iceberg, ENDPOINT '{uri}',
    CLIENT_ID 'ACCESS_KEY', CLIENT_SECRET 'SECRET_KEY'
);
SHOW ALL TABLES;"""
    return (
        SetupSnippet("pyiceberg", "pyiceberg", "Python, with an access key in the environment", python),
        SetupSnippet("DuckDB", "duckdb", "DuckDB, and replace the two keys", sql),
    )
