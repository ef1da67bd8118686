"""Requests to the Iceberg catalog: whatever it accepts must remain a valid table inside the warehouse."""

from __future__ import annotations

import json
from contextlib import suppress

from dataplane.tables import table_format
from dataplane.tables.documents import MetadataFile, parse_change, parse_request
from dataplane.tables.errors import CatalogError
from dataplane.tables.names import TableName
from tests.fuzz.target import Target
from tests.support.iceberg import SCHEMA, append, set_properties, staged_commit

_NAME, _LOCATION = TableName("sales", "orders"), "s3://lake/orders"
_DEFINITION = {"schema": SCHEMA, "location": _LOCATION}
_TABLE = table_format.create("lake", _DEFINITION).text


def _commit(text: bytes, body: bytes) -> MetadataFile:
    return table_format.commit("lake", text, f"{_LOCATION}/0.metadata.json", parse_change(_NAME, parse_request(body)))


def run_request(data: bytes) -> None:
    accepted = []
    for operation in (
        lambda: table_format.create("lake", parse_request(data)),
        lambda: table_format.validate("lake", data),
        lambda: _commit(_TABLE, data),
        lambda: _commit(b"", data),
    ):
        with suppress(CatalogError):
            accepted.append(operation())
    for file in accepted:
        assert json.loads(file.text)["location"].partition("://")[2].removesuffix("/") + "/" == f"lake/{file.prefix}"
        table_format.validate("lake", _commit(file.text, json.dumps(set_properties({"a": "b"})).encode()).text)


def _seeds() -> list[bytes]:
    requests = (_DEFINITION, append({"metadata": json.loads(_TABLE)}), staged_commit("0" * 32, _LOCATION))
    return [_TABLE, *(json.dumps(each).encode() for each in requests)]


TARGETS = (Target("iceberg", run_request, _seeds, (b"\\ud800", b"null", b"1e999", b"/../", b"-1", b"[]", b"{}")),)
