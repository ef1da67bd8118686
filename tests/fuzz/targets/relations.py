"""Schemas of relationships, relationships as text, conditions and what callers say of them."""

from __future__ import annotations

import json
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from control.relations.validation import find_failures, validated_schema
from control.relations.validation_file import parse_validation_file
from dataplane.errors import InvalidArgument, OverLimit, Overloaded
from dataplane.native.services import NativeService, native_services
from dataplane.relations.caveats import check_caveat, evaluate_caveat
from dataplane.relations.changes import ChangeLogPosition
from dataplane.relations.relationship import parse_relationship
from dataplane.relations.schema import Caveat
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_schema
from dataplane.runtime.clock import SYSTEM_CLOCK
from tests.fuzz.source import Source
from tests.fuzz.target import Target
from tests.fuzz.targets.gateway import check_storable
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.native_requests import ask_any
from tests.support.relation_requests import RELATION_METHODS, relation_request_of

SCHEMA = b"""use expiration
definition user {}
caveat office_hours(hour int) { hour >= 8 && hour < 18 }
definition doc/folder {
    relation parent: doc/folder
    relation reader: user | user:* | doc/folder#reader | user with office_hours and expiration
    permission view = (reader + parent->view & parent.all(view)) - nil // all
}
"""


def run_schema(data: bytes) -> None:
    try:
        schema = parse_schema(data.decode("utf-8", "replace"))
        check_schema(schema)
    except InvalidArgument:
        return
    for type_name, name in schema.arrows | schema.subject_sets:
        assert schema.names(type_name, name), "a schema that was accepted names what it does not define"


def run_relationship(data: bytes) -> None:
    try:
        relationship = parse_relationship(data.decode("utf-8", "replace"))
    except InvalidArgument:
        return
    assert parse_relationship(str(relationship)) == relationship


def run_caveat(data: bytes) -> None:
    """An expression that somebody stored, with values that somebody else sends."""
    source = Source(data)
    type_name = source.choose(("any", "int", "string", "duration", "timestamp", "ipaddress", "list<any>", "map<int>"))
    expression, _, said = source.rest().decode("utf-8", "replace").partition("\x00")
    caveat = Caveat("tested", {"it": type_name}, expression[:200])
    try:
        check_caveat(caveat)
        value = json.loads(said or "null")
        evaluate_caveat(caveat, {}, {"it": value})
    except InvalidArgument, OverLimit, ValueError, RecursionError:
        return


class _Refusing:
    """Relationships that are not there: what reaches them was read and checked."""

    def __init__(self, *, watched: bool) -> None:
        """`watched`: by a call that would wait for changes for ever."""
        self._watched = watched

    async def latest(self, _tenant_id: int) -> ChangeLogPosition:
        if self._watched:
            raise Overloaded("This")
        return ChangeLogPosition("epoch", 0, datetime(2026, 1, 1, tzinfo=UTC))

    async def write_schema(self, _tenant_id: int, text: str, *, actor: str) -> ChangeLogPosition:
        parse_schema(text)
        check_storable([text, actor])
        raise Overloaded("This")

    def __getattr__(self, name: str) -> Any:
        def refuse(*arguments: Any, **named: Any) -> None:
            check_storable([*arguments, named])
            raise Overloaded("This")

        return refuse


def run_messages(data: bytes) -> None:
    """Of SpiceDB's protocol."""
    methods = tuple(RELATION_METHODS.values())
    watched = methods[(data or b"\0")[0] % len(methods)].name == "Watch"

    async def services() -> list[NativeService]:
        directory, relations = MemoryDirectory(), _Refusing(watched=watched)
        directory.add_app("OWNER", "secret")
        return native_services(directory, "a secret of more than thirty-two bytes", SYSTEM_CLOCK, relations)  # type: ignore[arg-type]

    ask_any(methods, data, services)


def _messages() -> list[bytes]:
    methods = RELATION_METHODS.values()
    return [bytes([place]) + relation_request_of(method).SerializeToString() for place, method in enumerate(methods)]


def run_validation_file(data: bytes) -> None:
    text = data.decode(errors="replace").replace("schemaFile", "schema")  # The target must not open files.
    with suppress(InvalidArgument):
        file = parse_validation_file(text, Path())
        failures = find_failures(file, validated_schema(file.schema), datetime(2030, 1, 1, tzinfo=UTC))
        assert all(failure.startswith("line ") for failure in failures)


VALIDATION_FILE = b"""schema: |-
  definition user { relation boss: user }
relationships: user:a#boss@user:b
assertions: {assertTrue: ["user:a#boss@user:b with {}"]}
validation:
  user:a#boss: ["[user:b] is <user:a#boss>"]
"""
TARGETS = (
    Target("validation_file", run_validation_file, lambda: [VALIDATION_FILE], (b"&a ", b"*a", b"null", b"[...]")),
    Target("relation_messages", run_messages, _messages),
    Target("relation_schema", run_schema, lambda: [SCHEMA], (b"definition ", b"relation ", b"->", b"nil", b"{", b"}")),
    Target(
        "relationship",
        run_relationship,
        lambda: [
            b"doc:a#reader@group:b#member",
            b'doc:a#reader@user:*[hours:{"hour":9}][expiration:2030-01-31T12:00:00Z]',
        ],
        (b"#", b"@", b":", b"[", b"]", b"*"),
    ),
    Target(
        "caveat",
        run_caveat,
        lambda: [b"\x01it > 3\x004", b"\x02it.matches('^a+$')\x00\"aaa\"", b"\x03it < duration('1h')\x00\"90m\""],
        (b"it", b"duration(", b"timestamp(", b".size()", b"&&", b"||", b"\x00"),
    ),
)
