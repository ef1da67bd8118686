"""The part of `load_rules` that concerns schemas, partition specs and sort orders."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from dataplane.tables.documents import Document
from dataplane.tables.json_shapes import INT, LONG, Shape, repeated, shape_problems

_MAX_PRECISION: Final = 38
_PRIMITIVE: Final = re.compile(
    r"boolean|int|long|float|double|date|time|timestamp|timestamptz|string|uuid|binary|fixed\[\s*\d{1,9}\s*\]"
    r"|decimal\(\s*(?P<precision>\d{1,9})\s*,\s*\d{1,9}\s*\)",
    re.IGNORECASE,
)
_TIMES: Final = ("timestamp", "timestamptz")
_TRUNCATABLE: Final = ("int", "long", "decimal", "string", "binary")
_SOURCE_TYPES: Final = {
    "bucket": (*_TRUNCATABLE, *_TIMES, "date", "time", "uuid", "fixed"),
    "truncate": _TRUNCATABLE,
    "hour": _TIMES,
    **dict.fromkeys(("year", "month", "day"), ("date", *_TIMES)),
}
_NESTED: Final[Mapping[str, Shape]] = {
    "struct": {"fields": list},
    "list": {"element-id": INT, "element-required": bool},
    "map": {"key-id": INT, "value-id": INT, "value-required": bool},
}
_DEFAULTS: Final[Mapping[str, Any]] = {"boolean": bool, "int": INT, "long": LONG}


class _Column(NamedTuple):
    id: int
    name: str
    """The names of the column and its parents, joined by dots."""
    type: Any
    is_required: bool
    """Whether the column and all its parents are required."""
    is_repeated: bool
    """Whether the column is inside a list or a map."""

    @property
    def type_name(self) -> str:
        return re.split(r"[(\[]", self.type.lower())[0] if isinstance(self.type, str) else str(self.type["type"])


def definition_problems(metadata: Document) -> Iterator[str]:
    schemas = metadata.get("schemas") or [metadata["schema"]]
    specs = metadata.get("partition-specs", [{"spec-id": 0, "fields": metadata.get("partition-spec")}])
    orders = metadata.get("sort-orders", [{"order-id": 0, "fields": []}])
    for name, id_name, selector, items in (
        ("schemas", "schema-id", "current-schema-id", schemas),
        ("partition-specs", "spec-id", "default-spec-id", specs),
        ("sort-orders", "order-id", "default-sort-order-id", orders),
    ):
        ids = [each.get(id_name, 0) for each in items]
        yield from (f"two {name} have the ID {number}" for number in repeated(ids))
        if name in metadata:
            yield from shape_problems(metadata, {selector: INT}, "the table")
            if metadata.get(selector) not in ids:
                yield f"{selector} is {metadata.get(selector)}, but none of the {name} has that ID"
    current: list[_Column] = []
    for schema in schemas:
        columns: list[_Column] = []
        yield from _schema_problems(schema, columns)
        if "schemas" not in metadata or schema.get("schema-id", 0) == metadata.get("current-schema-id"):
            current = columns
    for spec in specs:
        yield from _spec_problems(spec, current, is_default=spec.get("spec-id") == metadata.get("default-spec-id", 0))
    for order in orders:
        is_default = order.get("order-id") == metadata.get("default-sort-order-id", 0)
        yield from _order_problems(order, current, is_default=is_default)


def _schema_problems(schema: Document, columns: list[_Column]) -> Iterator[str]:
    """Describe a schema's violations, and add all its columns to `columns`."""
    subject = f"the schema {schema.get('schema-id', 0)}"
    yield from shape_problems(schema, {"type": str, "schema-id??": INT, "identifier-field-ids??": list}, subject)
    yield from _type_problems(_Column(0, "", {**schema, "type": "struct"}, True, False), columns)
    yield from (f"two columns of {subject} have the ID {each}" for each in repeated(each.id for each in columns))
    yield from (f"two columns of {subject} are named {each!r}" for each in repeated(each.name for each in columns))
    suitable = {
        column.id
        for column in columns
        if column.is_required and not column.is_repeated and column.type_name not in (*_NESTED, "float", "double")
    }
    for number in set(schema.get("identifier-field-ids") or ()) - suitable:
        yield (
            f"the identifier field {number} of {subject} must be a required column outside of lists and maps, with a "
            "primitive type other than float and double"
        )


def _type_problems(column: _Column, columns: list[_Column]) -> Iterator[str]:
    subject, kind = f"the column {column.name!r}" if column.name else "a schema", column.type
    if isinstance(kind, str):
        found = _PRIMITIVE.fullmatch(kind)
        if found is None or int(found["precision"] or 0) > _MAX_PRECISION:
            yield f"{subject} has the type {kind!r}, which the table formats 1 and 2 do not have"
        return
    yield from shape_problems(kind, _NESTED[kind["type"]], subject)
    if kind["type"] == "struct":
        fields = kind["fields"]
    else:
        fields = [
            {"id": kind[f"{name}-id"], "name": name, "type": kind[name], "required": False}
            for name in (("element",) if kind["type"] == "list" else ("key", "value"))
        ]
    for field in fields:
        name = f"{column.name}.{field['name']}" if column.name else field["name"]
        shape: Shape = {"id": INT, "name": str, "required": bool, "doc??": str}
        yield from shape_problems(field, shape, f"the column {name!r}")
        is_required = column.is_required and field.get("required") is True
        child = _Column(field["id"], name, field["type"], is_required, column.is_repeated or kind["type"] != "struct")
        columns.append(child)
        yield from _default_problems(child, field)
        yield from _type_problems(child, columns)


def _default_problems(column: _Column, field: Document) -> Iterator[str]:
    for name in field.keys() & ("initial-default", "write-default"):
        if column.type_name in ("float", "double"):
            is_valid = type(field[name]) in (int, float)
        else:
            is_valid = not any(shape_problems(field, {name: _DEFAULTS.get(column.type_name, str)}, ""))
        if column.type_name in _NESTED or not is_valid:
            yield f"{field[name]!r:.100} cannot be the {name} of the {column.type_name} column {column.name!r}"


def _spec_problems(spec: Document, columns: Sequence[_Column], *, is_default: bool) -> Iterator[str]:
    subject = f"the partition spec {spec.get('spec-id')}"
    yield from shape_problems(spec, {"spec-id": INT, "fields": list}, subject)
    fields, by_id, by_name = spec["fields"], {each.id: each for each in columns}, {each.name: each for each in columns}
    ids = [field["field-id"] for field in fields if "field-id" in field]
    if repeated(ids) or 0 < len(ids) < len(fields):
        yield f"each field of {subject} needs a field-id of its own"
    yield from (f"two fields of {subject} are named {name!r}" for name in repeated(each["name"] for each in fields))
    for field in fields:
        name, source = field["name"], by_id.get(field["source-id"])
        about = f"the field {name!r} of {subject}"
        yield from shape_problems(field, {"name": str, "transform": str, "source-id": INT, "field-id?": INT}, about)
        if not name or (source and by_name.get(name, source) != source):
            yield f"{about} needs a name that no other column has"
        if field["transform"] != "void":
            yield from _transform_problems(field, source, about, is_in_use=is_default)
            if is_default and source and source.is_repeated:
                yield f"{about} is based on a column inside a list or a map"


def _order_problems(order: Document, columns: Sequence[_Column], *, is_default: bool) -> Iterator[str]:
    subject, by_id = f"the sort order {order.get('order-id')}", {each.id: each for each in columns}
    yield from shape_problems(order, {"order-id": INT, "fields": list}, subject)
    if (order.get("order-id") == 0) == bool(order["fields"]):
        yield f"{subject} must have the ID 0 if it has no fields, and another ID otherwise"
    for field in order["fields"]:
        about = f"a field of {subject}"
        yield from shape_problems(
            field, {"transform": str, "source-id": INT, "direction": str, "null-order": str}, about
        )
        source = by_id.get(field["source-id"]) if is_default else None
        yield from _transform_problems(field, source, about, is_in_use=is_default)


def _transform_problems(field: Document, source: _Column | None, subject: str, *, is_in_use: bool) -> Iterator[str]:
    transform = field["transform"]
    name, _, argument = transform.lower().removesuffix("]").partition("[")
    if name in ("bucket", "truncate") and argument.isdecimal() and int(argument[:20]) not in range(1, INT.stop):
        yield f"the transform {transform} of {subject} needs a positive 32-bit number"
    if source is None:
        if is_in_use:
            yield f"{subject} is based on the column {field['source-id']}, which the current schema lacks"
    elif source.type_name in _NESTED or source.type_name not in _SOURCE_TYPES.get(name, (source.type_name,)):
        yield f"{subject} cannot apply {transform} to the {source.type_name} column {source.name!r}"
