"""Finds all subjects of a type that have a permission, using set operations instead of one check per subject.

The results agree with those of `evaluate.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from dataplane.errors import OverLimit
from dataplane.relations import ELLIPSIS
from dataplane.relations.evaluate import (
    MAX_DEPTH,
    NO,
    YES,
    CaveatEvaluator,
    PermissionResult,
    RelationshipSet,
    all_of,
    any_of,
    negate,
)
from dataplane.relations.relationship import WILDCARD_ID, ObjectRef, Relationship
from dataplane.relations.schema import Arrow, Exclusion, Expression, Intersection, Nil, RelationRef, Schema, Self, Union

MAX_WORK: Final = 2_000_000
"""The maximum number of set insertions per lookup, which corresponds to a few seconds of work."""


@dataclass(slots=True)
class SubjectSet:
    """A set of subjects, represented as a result for each known ID and a default result for all others."""

    known: dict[str, PermissionResult] = field(default_factory=dict)
    others: PermissionResult = NO

    def of(self, identity: str) -> PermissionResult:
        return self.known.get(identity, self.others)


@dataclass(slots=True)
class SubjectLookup:
    """A lookup of the subjects of one type and relation."""

    schema: Schema
    facts: RelationshipSet
    type: str
    relation: str
    conditions: CaveatEvaluator
    _memo: dict[tuple[ObjectRef, str], SubjectSet] = field(default_factory=dict)
    _in_progress: dict[tuple[ObjectRef, str], int] = field(default_factory=dict)
    _cycle_depth: float = math.inf
    """The depth of the outermost open lookup at which a cycle was cut. See `Check`."""
    _work: int = 0

    def members(self, ref: ObjectRef, name: str) -> SubjectSet:
        """Return the subjects that have `name` on `ref`.

        The result is cached and must not be modified. Raises `OverLimit`.
        """
        key = (ref, name)
        known = self._memo.get(key)
        if known is not None:
            return known
        if key in self._in_progress:  # A cycle adds no subjects.
            self._cycle_depth = min(self._cycle_depth, self._in_progress[key])
            return SubjectSet()
        depth = len(self._in_progress)
        if depth >= MAX_DEPTH:
            raise OverLimit(f"The permission {name!r} of {ref} takes more than {MAX_DEPTH} levels to check.")
        before, self._cycle_depth = self._cycle_depth, math.inf
        self._in_progress[key] = depth
        try:
            found = self._find(ref, name)
        finally:
            del self._in_progress[key]
        if self._cycle_depth >= depth:
            self._memo[key] = found
            self._cycle_depth = before
        else:
            self._cycle_depth = min(self._cycle_depth, before)
        return found

    def _find(self, ref: ObjectRef, name: str) -> SubjectSet:
        definition = self.schema.definitions.get(ref.type)
        expression = None if definition is None else definition.permissions.get(name)
        if expression is not None:
            found = self._evaluate(ref, expression)
        else:
            found = self.union(map(self._subjects_of, self.facts.of(ref, name) or ()))
        if (ref.type, name) == (self.type, self.relation):
            found = self.union((found, SubjectSet({ref.id: YES})))
        return found

    def _subjects_of(self, relationship: Relationship) -> SubjectSet:
        """Return the subjects that the relationship applies to."""
        subject = relationship.subject
        if subject.id == WILDCARD_ID:
            found = SubjectSet(others=YES if (subject.type, ELLIPSIS) == (self.type, self.relation) else NO)
        elif (subject.type, subject.relation) == (self.type, self.relation):
            found = SubjectSet({subject.id: YES})
            if subject.relation != ELLIPSIS:
                found = self.union((found, self.members(subject.thing, subject.relation)))
        elif subject.relation == ELLIPSIS:
            found = SubjectSet()
        else:
            found = self.members(subject.thing, subject.relation)
        return self._apply_caveat(relationship, found)

    def _apply_caveat(self, relationship: Relationship, found: SubjectSet) -> SubjectSet:
        if not relationship.caveat or found == SubjectSet():
            return found
        return self._combine((SubjectSet(others=self.conditions(relationship)), found), all_of)

    def _evaluate(self, ref: ObjectRef, expression: Expression) -> SubjectSet:
        match expression:
            case RelationRef(name):
                return self.members(ref, name)
            case Union(parts):
                return self.union(self._evaluate(ref, part) for part in parts)
            case Intersection(parts):
                return self._combine([self._evaluate(ref, part) for part in parts], all_of)
            case Exclusion(base, without):
                return self.difference(self._evaluate(ref, base), self._evaluate(ref, without))
            case Arrow(relation, name, every):
                followed = [self._follow(each, name) for each in self.facts.of(ref, relation) or ()]
                return self._combine(followed, all_of) if every and followed else self.union(followed)
            case Nil():
                return SubjectSet()
            case Self():
                return SubjectSet({ref.id: YES} if (ref.type, ELLIPSIS) == (self.type, self.relation) else {})

    def _follow(self, relationship: Relationship, name: str) -> SubjectSet:
        target = relationship.subject.thing
        found = self.members(target, name) if self.schema.names(target.type, name) else SubjectSet()
        return self._apply_caveat(relationship, found)

    def union(self, parts: Iterable[SubjectSet]) -> SubjectSet:
        """Return the subjects that are in any part. Adding a small set to a large one costs only the small one."""
        result = SubjectSet()
        for part in parts:
            if part.others.holds is not False:
                result = self._combine((result, part), any_of)
                continue
            self._take(len(part.known))
            for identity, is_in in part.known.items():
                if is_in.holds is not False:
                    result.known[identity] = any_of((result.of(identity), is_in))
        return result

    def difference(self, base: SubjectSet, excluded: SubjectSet) -> SubjectSet:
        complement = SubjectSet(
            {each: negate(is_in) for each, is_in in excluded.known.items()}, negate(excluded.others)
        )
        return self._combine((base, complement), all_of)

    def _combine(
        self, parts: Iterable[SubjectSet], rule: Callable[[Iterable[PermissionResult]], PermissionResult]
    ) -> SubjectSet:
        found = list(parts)
        ids = set().union(*(part.known for part in found))
        self._take(len(ids) * len(found))
        return SubjectSet(
            {identity: rule(part.of(identity) for part in found) for identity in ids},
            rule(part.others for part in found),
        )

    def _take(self, count: int) -> None:
        self._work += count + 1
        if self._work > MAX_WORK:
            raise OverLimit("Too many subjects are in sets within each other to list them: ask about one of them.")
