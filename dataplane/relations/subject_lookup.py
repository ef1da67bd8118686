"""Finds all subjects of a type that have a permission, using set operations instead of one check per subject.

The results agree with those of `evaluate.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from dataplane.errors import OverLimit
from dataplane.relations import ITSELF
from dataplane.relations.evaluate import MAX_DEPTH, NO, YES, Answer, Conditions, Facts, all_of, any_of, opposite
from dataplane.relations.relationship import EVERYONE, Relationship, Thing
from dataplane.relations.schema import Arrow, Exclusion, Expression, Intersection, Named, Nobody, Schema, Self, Union

MAX_WORK: Final = 2_000_000
"""The maximum number of set insertions per lookup, which corresponds to a few seconds of work."""


@dataclass(slots=True)
class Members:
    """A set of subjects, represented as a result for each known ID and a default result for all others."""

    known: dict[str, Answer] = field(default_factory=dict)
    others: Answer = NO

    def of(self, identity: str) -> Answer:
        return self.known.get(identity, self.others)


@dataclass(slots=True)
class Search:
    """A lookup of the subjects of one type and relation."""

    schema: Schema
    facts: Facts
    type: str
    relation: str
    conditions: Conditions
    _memo: dict[tuple[Thing, str], Members] = field(default_factory=dict)
    _open: dict[tuple[Thing, str], int] = field(default_factory=dict)
    _cut: float = math.inf
    """The depth of the outermost open lookup at which a cycle was cut. See `Check`."""
    _work: int = 0

    def members(self, thing: Thing, name: str) -> Members:
        """Return the subjects that have `name` on `thing`.

        The result is cached and must not be modified. Raises `OverLimit`.
        """
        key = (thing, name)
        known = self._memo.get(key)
        if known is not None:
            return known
        if key in self._open:  # A cycle adds no subjects.
            self._cut = min(self._cut, self._open[key])
            return Members()
        depth = len(self._open)
        if depth >= MAX_DEPTH:
            raise OverLimit(f"The permission {name!r} of {thing} takes more than {MAX_DEPTH} levels to check.")
        before, self._cut = self._cut, math.inf
        self._open[key] = depth
        try:
            found = self._find(thing, name)
        finally:
            del self._open[key]
        if self._cut >= depth:
            self._memo[key] = found
            self._cut = before
        else:
            self._cut = min(self._cut, before)
        return found

    def _find(self, thing: Thing, name: str) -> Members:
        definition = self.schema.definitions.get(thing.type)
        expression = None if definition is None else definition.permissions.get(name)
        if expression is not None:
            found = self._evaluate(thing, expression)
        else:
            found = self.union(map(self._reached, self.facts.of(thing, name) or ()))
        if (thing.type, name) == (self.type, self.relation):
            found = self.union((found, Members({thing.id: YES})))
        return found

    def _reached(self, relationship: Relationship) -> Members:
        """Return the subjects that the relationship applies to."""
        subject = relationship.subject
        if subject.id == EVERYONE:
            found = Members(others=YES if (subject.type, ITSELF) == (self.type, self.relation) else NO)
        elif (subject.type, subject.relation) == (self.type, self.relation):
            found = Members({subject.id: YES})
            if subject.relation != ITSELF:
                found = self.union((found, self.members(subject.thing, subject.relation)))
        elif subject.relation == ITSELF:
            found = Members()
        else:
            found = self.members(subject.thing, subject.relation)
        return self._under_condition(relationship, found)

    def _under_condition(self, relationship: Relationship, found: Members) -> Members:
        if not relationship.caveat or found == Members():
            return found
        return self._combine((Members(others=self.conditions(relationship)), found), all_of)

    def _evaluate(self, thing: Thing, expression: Expression) -> Members:
        match expression:
            case Named(name):
                return self.members(thing, name)
            case Union(parts):
                return self.union(self._evaluate(thing, part) for part in parts)
            case Intersection(parts):
                return self._combine([self._evaluate(thing, part) for part in parts], all_of)
            case Exclusion(base, without):
                gone = self._evaluate(thing, without)
                left = Members({each: opposite(is_in) for each, is_in in gone.known.items()}, opposite(gone.others))
                return self._combine((self._evaluate(thing, base), left), all_of)
            case Arrow(relation, name, every):
                onward = [self._follow(each, name) for each in self.facts.of(thing, relation) or ()]
                return self._combine(onward, all_of) if every and onward else self.union(onward)
            case Nobody():
                return Members()
            case Self():
                return Members({thing.id: YES} if (thing.type, ITSELF) == (self.type, self.relation) else {})

    def _follow(self, relationship: Relationship, name: str) -> Members:
        target = relationship.subject.thing
        found = self.members(target, name) if self.schema.names(target.type, name) else Members()
        return self._under_condition(relationship, found)

    def union(self, parts: Iterable[Members]) -> Members:
        """Return the subjects that are in any part. Adding a small set to a large one costs only the small one."""
        whole = Members()
        for part in parts:
            if part.others.holds is not False:
                whole = self._combine((whole, part), any_of)
                continue
            self._take(len(part.known))
            for identity, is_in in part.known.items():
                if is_in.holds is not False:
                    whole.known[identity] = any_of((whole.of(identity), is_in))
        return whole

    def _combine(self, parts: Iterable[Members], rule: Callable[[Iterable[Answer]], Answer]) -> Members:
        found = list(parts)
        ids = set().union(*(part.known for part in found))
        self._take(len(ids) * len(found))
        return Members(
            {identity: rule(part.of(identity) for part in found) for identity in ids},
            rule(part.others for part in found),
        )

    def _take(self, count: int) -> None:
        self._work += count + 1
        if self._work > MAX_WORK:
            raise OverLimit("Too many subjects are in sets within each other to list them: ask about one of them.")
