"""Reads the fields of catalog requests, and defines the values that the catalog exchanges with the table format."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Final

from dataplane.tables.errors import bad_request
from dataplane.tables.names import TableName, check_name, parse_namespace

Document = dict[str, Any]

MAX_REQUEST_BYTES: Final = 2 << 20
MAX_METADATA_BYTES: Final = 16 << 20
MAX_UPDATES: Final = 1000
MAX_TRANSACTION_TABLES: Final = 100

_TYPE_NAMES: Final[dict[type, str]] = {str: "a string", bool: "true or false", list: "a list", dict: "an object"}


@dataclass(frozen=True, slots=True)
class TableChange:
    name: TableName
    requirements: list[Document]
    updates: list[Document]

    @property
    def creates(self) -> bool:
        return any(each.get("type") == "assert-create" for each in self.requirements)

    def updates_of(self, action: str) -> list[Document]:
        return [update for update in self.updates if update.get("action") == action]


@dataclass(frozen=True, slots=True)
class MetadataFile:
    """Validated table metadata."""

    text: bytes
    uuid: str
    prefix: str
    expired: tuple[str, ...] = ()
    """The locations of earlier metadata files that the table's properties ask to delete after the commit."""


def parse_request(body: bytes) -> Document:
    try:
        document = json.loads(body or b"{}", parse_constant=_reject_constant)
    except (ValueError, RecursionError) as error:
        raise bad_request(f"The request body is not valid JSON: {error}") from None
    if not isinstance(document, dict):
        raise bad_request(f"The request body must be a JSON object, but begins with {body[:20]!r}.")
    return document


def field[Value](document: Document, name: str, kind: type[Value], default: Value | None = None) -> Value:
    """Return a field of the given type. Without a default, the field is required."""
    value = default if document.get(name) is None else document[name]
    if not isinstance(value, kind):
        found = "missing" if value is None else _TYPE_NAMES.get(type(value), "a number")
        raise bad_request(f"The field {name!r} must be {_TYPE_NAMES[kind]}, but it is {found}.")
    return value


def list_field[Value](
    document: Document, name: str, kind: type[Value], default: list[Value] | None = None
) -> list[Value]:
    items = field(document, name, list, default)
    if not all(isinstance(item, kind) for item in items):
        raise bad_request(f"Each item of the field {name!r} must be {_TYPE_NAMES[kind]}.")
    return items


def properties_field(document: Document, name: str) -> dict[str, str]:
    properties = field(document, name, dict, {})
    return {key: field(properties, key, str) for key in properties}


def identifier_field(document: Document, name: str) -> TableName:
    identifier = field(document, name, dict)
    namespace = parse_namespace(list_field(identifier, "namespace", str))
    return TableName(namespace, check_name(field(identifier, "name", str), "table"))


def parse_change(name: TableName, document: Document) -> TableChange:
    change = TableChange(name, list_field(document, "requirements", dict), list_field(document, "updates", dict))
    # Some clients expire each snapshot with a separate update. Those are cheap, so they do not count.
    count = len(change.updates) - len(change.updates_of("remove-snapshots"))
    if count > MAX_UPDATES:
        raise bad_request(f"The commit has {count} updates. Split it into commits of at most {MAX_UPDATES}.")
    return change


def parse_transaction(document: Document) -> list[TableChange]:
    items = list_field(document, "table-changes", dict)
    if len(items) > MAX_TRANSACTION_TABLES:
        raise bad_request(f"The transaction changes {len(items)} tables. At most {MAX_TRANSACTION_TABLES} are allowed.")
    changes = [parse_change(identifier_field(item, "identifier"), item) for item in items]
    if len({change.name for change in changes}) < len(changes):
        raise bad_request("The transaction names a table twice. Combine the changes of each table.")
    return changes


def check_metadata_size(size: int) -> None:
    if size > MAX_METADATA_BYTES:
        raise bad_request(
            f"The table metadata has at least {size} bytes, and the limit is {MAX_METADATA_BYTES}. Expire old "
            "snapshots or remove properties."
        )


def _reject_constant(name: str) -> None:
    raise ValueError(f"{name} is not a number")
