"""Expands a permission into a tree of its expression, with the subjects of its relations as leaves."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

from dataplane.errors import OverLimit
from dataplane.relations.evaluate import MAX_DEPTH, RelationshipSet
from dataplane.relations.relationship import ObjectRef, Subject
from dataplane.relations.schema import Arrow, Exclusion, Expression, Intersection, Nil, RelationRef, Schema, Self, Union


class SetOperation(Enum):
    UNION = "union"
    INTERSECTION = "intersection"
    EXCLUSION = "exclusion"


@dataclass(frozen=True, slots=True)
class Branch:
    thing: ObjectRef
    name: str
    operation: SetOperation
    children: Sequence[ExpansionTree]


@dataclass(frozen=True, slots=True)
class Leaf:
    thing: ObjectRef
    name: str
    subjects: Sequence[Subject]


type ExpansionTree = Branch | Leaf


def expand(schema: Schema, facts: RelationshipSet, ref: ObjectRef, name: str, *, depth: int = 0) -> ExpansionTree:
    """Return the expansion tree of a relation or permission.

    Subject sets are listed but not expanded. Raises `OverLimit`.
    """
    if depth > MAX_DEPTH:
        raise OverLimit(f"The permission {name!r} of {ref} has more than {MAX_DEPTH} levels.")
    expression = schema.definitions[ref.type].permissions.get(name)
    if expression is None:
        return Leaf(ref, name, [each.subject for each in facts.of(ref, name) or ()])
    return expand_expression(schema, facts, ref, name, expression, depth=depth)


def expand_expression(
    schema: Schema, facts: RelationshipSet, ref: ObjectRef, name: str, expression: Expression, *, depth: int = 0
) -> ExpansionTree:
    """Return the expansion tree of all or a part of the permission `name`."""

    def expand_part(part: Expression) -> ExpansionTree:
        match part:
            case RelationRef(other):
                return expand(schema, facts, ref, other, depth=depth + 1)
            case Union(parts):
                return Branch(ref, name, SetOperation.UNION, [expand_part(each) for each in parts])
            case Intersection(parts):
                return Branch(ref, name, SetOperation.INTERSECTION, [expand_part(each) for each in parts])
            case Exclusion(base, without):
                return Branch(ref, name, SetOperation.EXCLUSION, [expand_part(base), expand_part(without)])
            case Arrow(relation, other, every):
                targets = [each.subject.thing for each in facts.of(ref, relation) or ()]
                trees = [
                    expand(schema, facts, target, other, depth=depth + 1)
                    for target in targets
                    if schema.names(target.type, other)
                ]
                return Branch(ref, name, SetOperation.INTERSECTION if every else SetOperation.UNION, trees)
            case Self():
                return Leaf(ref, name, [Subject(ref.type, ref.id)])
            case Nil():
                return Leaf(ref, name, [])

    tree = expand_part(expression)
    return Branch(ref, name, SetOperation.UNION, [tree]) if isinstance(expression, RelationRef) else tree
