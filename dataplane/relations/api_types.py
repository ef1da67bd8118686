"""The request, result and error types of the relationship API."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from enum import Enum
from typing import Any, Final

from dataplane.errors import Conflict
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.relationship import ObjectRef, Relationship, Subject

MAX_UPDATES: Final = 1_000
"""The maximum number of updates per call, matching SpiceDB's default."""


class NotDefined(Conflict):
    """The schema has no such type, relation or permission."""

    def __init__(self, kind: str, name: str) -> None:
        super().__init__(f"The schema has no {kind} {name!r}: `anvil relation schema` shows it.")


class SchemaInUse(Conflict):
    def __init__(self, what: str) -> None:
        super().__init__(
            f"The new schema has no place for {what}, of which there are relationships: delete them first."
        )


@dataclass(frozen=True, slots=True)
class RelationshipFilter:
    """A filter on relationships. Fields that are None match anything."""

    object_type: str | None = None
    object_id: str | None = None
    object_id_prefix: str | None = None
    relation: str | None = None
    subject_type: str | None = None
    subject_id: str | None = None
    subject_relation: str | None = None

    def covers(self, relationship: Relationship) -> bool:
        resource, subject = relationship.resource, relationship.subject
        pairs = (
            (self.object_type, resource.type),
            (self.object_id, resource.id),
            (self.relation, relationship.relation),
            (self.subject_type, subject.type),
            (self.subject_id, subject.id),
            (self.subject_relation, subject.relation),
        )
        return resource.id.startswith(self.object_id_prefix or "") and all(
            wanted in (None, found) for wanted, found in pairs
        )

    def described(self) -> str:
        given = ((each.name, getattr(self, each.name)) for each in fields(self))
        return ", ".join(f"{name} {value!r}" for name, value in given if value is not None) or "anything"


@dataclass(frozen=True, slots=True)
class RelationshipPrecondition:
    """A precondition for a write: a relationship that matches the filter must, or must not, exist."""

    filter: RelationshipFilter
    exists: bool


class UpdateKind(Enum):
    CREATE = "create"
    """Create the relationship, failing if it already exists."""
    TOUCH = "touch"
    """Create the relationship, or update its caveat and expiration if it exists."""
    DELETE = "delete"


@dataclass(frozen=True, slots=True)
class RelationshipUpdate:
    change: UpdateKind
    relationship: Relationship


@dataclass(frozen=True, slots=True)
class CheckRequest:
    thing: ObjectRef
    name: str
    subject: Subject
    context: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class FoundSubject:
    id: str
    answer: PermissionResult
    excluded: Sequence[str] = ()
    """The IDs excluded from the result when `id` is the wildcard."""
