"""Relationship tuples and their text form, such as `document:plan#reader@group:ops#member`."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.relations import ELLIPSIS

WILDCARD_ID: Final = "*"
"""The id of a subject that stands for every object of its type."""

MAX_ID_CHARACTERS: Final = 1024
MAX_CONTEXT_BYTES: Final = 4096
_NAME = r"[a-z][a-z0-9_]{1,62}[a-z0-9]"
TYPE_PATTERN: Final = re.compile(rf"(?:{_NAME}/)*{_NAME}")
NAME_PATTERN: Final = re.compile(_NAME)
_ID_PATTERN: Final = re.compile(r"[a-zA-Z0-9/_|\-=+]+")

_SYNTAX_HINT = "a relationship is written TYPE:ID#RELATION@TYPE:ID, or with #RELATION at its end"
_TEXT = re.compile(
    r"""
    (?P<type>[^:\#@\s]+):(?P<id>[^:\#@\s]+)\#(?P<relation>[^:\#@\s]+)
    @(?P<subject_type>[^:\#@\s]+):(?P<subject_id>[^:\#@\s]+?)(?:\#(?P<subject_relation>[^:\#@\s\[]+))?
    (?:\[(?P<caveat>[a-z0-9_/]+)(?::(?P<context>\{.*\}))?\])?
    (?:\[expiration:(?P<expires>[^\]]+)\])?
    """,
    re.VERBOSE | re.DOTALL,
)


@dataclass(frozen=True, slots=True, order=True)
class ObjectRef:
    """An object in a relationship, such as `document:plan`. It does not have to exist anywhere else."""

    type: str
    id: str

    def __str__(self) -> str:
        return f"{self.type}:{self.id}"


@dataclass(frozen=True, slots=True, order=True)
class Subject:
    """The subject of a relationship: an object (`user:ann`), a set (`group:ops#member`) or a wildcard (`user:*`)."""

    type: str
    id: str
    relation: str = ELLIPSIS

    @property
    def thing(self) -> ObjectRef:
        return ObjectRef(self.type, self.id)

    def __str__(self) -> str:
        return f"{self.type}:{self.id}" + ("" if self.relation == ELLIPSIS else f"#{self.relation}")


@dataclass(frozen=True, slots=True)
class Relationship:
    resource: ObjectRef
    relation: str
    subject: Subject
    caveat: str = ""
    """The name of the condition under which the relationship holds, or "" if it is unconditional."""
    context: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """The caveat parameter values stored with the relationship."""
    expires: datetime | None = None

    def __str__(self) -> str:
        text = f"{self.resource}#{self.relation}@{self.subject}"
        if self.caveat:
            context = f":{json.dumps(self.context, separators=(',', ':'))}" if self.context else ""
            text += f"[{self.caveat}{context}]"
        return text + (f"[expiration:{self.expires.isoformat()}]" if self.expires else "")


def parse_relationship(text: str) -> Relationship:
    """Parse the text form of a relationship. Raises `InvalidArgument` if it is malformed."""
    found = _TEXT.fullmatch(text.strip())
    if found is None:
        raise InvalidArgument("relationship", text[:200], _SYNTAX_HINT)
    part = found.groupdict()
    subject = Subject(part["subject_type"], part["subject_id"], part["subject_relation"] or ELLIPSIS)
    relationship = Relationship(
        ObjectRef(part["type"], part["id"]),
        part["relation"],
        subject,
        part["caveat"] or "",
        parse_context(part["context"]),
        _parse_expiration(part["expires"]),
    )
    check_names(relationship)
    return relationship


def check_names(relationship: Relationship) -> None:
    """Validate a relationship's names and IDs by SpiceDB's rules, and its context. Raises `InvalidArgument`."""
    resource, subject = relationship.resource, relationship.subject
    check_type(resource.type)
    check_type(subject.type)
    check_id(resource.id)
    if subject.id != WILDCARD_ID:
        check_id(subject.id)
    elif subject.relation != ELLIPSIS:
        raise InvalidArgument("subject", str(subject), "everyone of a type has no relation after it")
    check_relation(relationship.relation)
    if subject.relation != ELLIPSIS:
        check_relation(subject.relation)
    if "\0" in relationship.caveat:
        raise InvalidArgument("caveat", relationship.caveat[:64], "no name has a NUL character")
    context = json.dumps(relationship.context)
    if len(context) > MAX_CONTEXT_BYTES:
        raise InvalidArgument("caveat context", f"{len(context)} bytes", f"at most {MAX_CONTEXT_BYTES} are kept")
    if not _is_storable(relationship.context):
        raise InvalidArgument("caveat context", context[:200], "it must be Unicode without NUL, with finite numbers")


def _is_storable(context: Mapping[str, Any]) -> bool:
    """Return whether PostgreSQL accepts the context as `jsonb`."""
    try:
        text = json.dumps(context, ensure_ascii=False, allow_nan=False).encode()
    except ValueError:
        return False
    return rb"\u0000" not in text.replace(rb"\\", b"")


def check_type(name: str) -> None:
    if not TYPE_PATTERN.fullmatch(name) or len(name) > 128:
        raise InvalidArgument(
            "object type", name[:128], "use 3 to 64 lower-case letters, digits and _, beginning with a letter"
        )


def check_relation(name: str) -> None:
    if not NAME_PATTERN.fullmatch(name):
        raise InvalidArgument(
            "relation", name[:64], "use 3 to 64 lower-case letters, digits and _, beginning with a letter"
        )


def check_id(text: str) -> None:
    if len(text) > MAX_ID_CHARACTERS or not _ID_PATTERN.fullmatch(text):
        raise InvalidArgument(
            "object id",
            text[:100],
            f"use up to {MAX_ID_CHARACTERS} letters, digits and any of / _ | - = +; for a dot in the name of a bucket "
            "or object write =2E",
        )


def parse_context(text: str | None) -> dict[str, Any]:
    """Parse the JSON object of a caveat's parameters. Raises `InvalidArgument` if it is malformed."""
    if text is None:
        return {}
    try:
        context = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise InvalidArgument("caveat context", text[:200], f"it is not JSON: {error}") from error
    if not isinstance(context, dict):
        raise InvalidArgument("caveat context", text[:200], "it must be a JSON object")
    return context


def _parse_expiration(text: str | None) -> datetime | None:
    if text is None:
        return None
    try:
        moment = datetime.fromisoformat(text)
        in_utc = moment.astimezone(UTC)  # PostgreSQL rejects some offsets that Python accepts.
    except (OverflowError, ValueError) as error:
        raise InvalidArgument("expiration", text[:64], "write it like 2030-01-31T12:00:00Z") from error
    if moment.tzinfo is None:
        raise InvalidArgument("expiration", text[:64], "it needs a time zone: add Z for UTC")
    return in_utc
