"""The parsed form of a relationship schema, produced by `schema_parser.py` and used by `evaluate.py`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from dataplane.relations import ELLIPSIS
from dataplane.relations.relationship import WILDCARD_ID


@dataclass(frozen=True, slots=True)
class AllowedSubject:
    """A kind of subject that a relation accepts."""

    type: str
    relation: str = ELLIPSIS
    everyone: bool = False
    caveat: str = ""
    expires: bool = False
    """Whether relationships of this kind have an expiration time."""

    def __str__(self) -> str:
        text = self.type + (
            ":" + WILDCARD_ID if self.everyone else "" if self.relation == ELLIPSIS else "#" + self.relation
        )
        traits = [self.caveat] if self.caveat else []
        traits += ["expiration"] if self.expires else []
        return text + (" with " + " and ".join(traits) if traits else "")


@dataclass(frozen=True, slots=True)
class RelationRef:
    """The members of a relation or permission of the same object."""

    name: str


@dataclass(frozen=True, slots=True)
class Arrow:
    """An arrow such as `parent->view`, which holds if `name` holds on any related object, or on all with `every`."""

    relation: str
    name: str
    every: bool = False


@dataclass(frozen=True, slots=True)
class Union:
    parts: tuple[Expression, ...]


@dataclass(frozen=True, slots=True)
class Intersection:
    parts: tuple[Expression, ...]


@dataclass(frozen=True, slots=True)
class Exclusion:
    base: Expression
    without: Expression


@dataclass(frozen=True, slots=True)
class Nil:
    """The `nil` expression, which matches no subject."""


@dataclass(frozen=True, slots=True)
class Self:
    """The object itself, as a subject."""


type Expression = RelationRef | Arrow | Union | Intersection | Exclusion | Nil | Self


@dataclass(frozen=True, slots=True)
class TypeDefinition:
    name: str
    relations: Mapping[str, tuple[AllowedSubject, ...]]
    permissions: Mapping[str, Expression]


@dataclass(frozen=True, slots=True)
class Caveat:
    name: str
    parameters: Mapping[str, str]
    """The type of each parameter by name, such as `int` or `list<string>`."""
    expression: str
    """The condition, in the Common Expression Language."""


@dataclass(frozen=True)
class Schema:
    definitions: Mapping[str, TypeDefinition]
    caveats: Mapping[str, Caveat]

    def names(self, type_name: str, name: str) -> bool:
        """Return whether the type defines a relation or permission with the given name."""
        definition = self.definitions.get(type_name)
        return definition is not None and (name in definition.relations or name in definition.permissions)

    @cached_property
    def relations(self) -> frozenset[tuple[str, str]]:
        """The (type, name) pair of every relation."""
        return frozenset(
            (definition.name, relation) for definition in self.definitions.values() for relation in definition.relations
        )

    @cached_property
    def subject_sets(self) -> frozenset[tuple[str, str]]:
        """The (type, relation) pair of every set that is allowed as a subject, such as `group#member`."""
        return frozenset(
            (allowed.type, allowed.relation)
            for definition in self.definitions.values()
            for subjects in definition.relations.values()
            for allowed in subjects
            if allowed.relation != ELLIPSIS
        )

    @cached_property
    def has_computed_sets(self) -> bool:
        """Whether any subject set is a permission, whose members must be computed rather than read from
        relationships.
        """
        return any(name in self.definitions[type_name].permissions for type_name, name in self.subject_sets)

    @cached_property
    def arrows(self) -> frozenset[tuple[str, str]]:
        """The (type, relation) pair on the left side of every arrow."""
        return frozenset(
            (definition.name, part.relation)
            for definition in self.definitions.values()
            for permission in definition.permissions.values()
            for part in subexpressions(permission)
            if isinstance(part, Arrow)
        )


EMPTY: Final = Schema({}, {})


def subexpressions(expression: Expression) -> Iterator[Expression]:
    """Yield the expression and all of its subexpressions."""
    yield expression
    match expression:
        case Union(parts) | Intersection(parts):
            for part in parts:
                yield from subexpressions(part)
        case Exclusion(base, without):
            yield from subexpressions(base)
            yield from subexpressions(without)
