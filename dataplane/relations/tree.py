"""Expands a permission into a tree of its expression, with the subjects of its relations as leaves."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import TypeAlias

from dataplane.errors import OverLimit
from dataplane.relations.evaluate import MAX_DEPTH, Facts
from dataplane.relations.relationship import Subject, Thing
from dataplane.relations.schema import Arrow, Exclusion, Expression, Intersection, Named, Nobody, Schema, Self, Union


class Operation(Enum):
    UNION = "union"
    INTERSECTION = "intersection"
    EXCLUSION = "exclusion"


@dataclass(frozen=True, slots=True)
class Branch:
    thing: Thing
    name: str
    operation: Operation
    children: Sequence[Tree]


@dataclass(frozen=True, slots=True)
class Leaf:
    thing: Thing
    name: str
    subjects: Sequence[Subject]


Tree: TypeAlias = Branch | Leaf


def expand(schema: Schema, facts: Facts, thing: Thing, name: str, *, depth: int = 0) -> Tree:
    """Return the expansion tree of a relation or permission.

    Subject sets are listed but not expanded. Raises `OverLimit`.
    """
    if depth > MAX_DEPTH:
        raise OverLimit(f"The permission {name!r} of {thing} has more than {MAX_DEPTH} levels.")
    expression = schema.definitions[thing.type].permissions.get(name)
    if expression is None:
        return Leaf(thing, name, [each.subject for each in facts.of(thing, name) or ()])

    def of(part: Expression) -> Tree:
        match part:
            case Named(other):
                return expand(schema, facts, thing, other, depth=depth + 1)
            case Union(parts):
                return Branch(thing, name, Operation.UNION, [of(each) for each in parts])
            case Intersection(parts):
                return Branch(thing, name, Operation.INTERSECTION, [of(each) for each in parts])
            case Exclusion(base, without):
                return Branch(thing, name, Operation.EXCLUSION, [of(base), of(without)])
            case Arrow(relation, other, every):
                targets = [each.subject.thing for each in facts.of(thing, relation) or ()]
                trees = [
                    expand(schema, facts, target, other, depth=depth + 1)
                    for target in targets
                    if schema.names(target.type, other)
                ]
                return Branch(thing, name, Operation.INTERSECTION if every else Operation.UNION, trees)
            case Self():
                return Leaf(thing, name, [Subject(thing.type, thing.id)])
            case Nobody():
                return Leaf(thing, name, [])

    tree = of(expression)
    return Branch(thing, name, Operation.UNION, [tree]) if isinstance(expression, Named) else tree
