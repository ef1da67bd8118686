"""Evaluates whether a schema and a set of relationships give a subject a permission.

Relationships are passed in as `RelationshipSet`. If relevant ones have not been loaded, their objects are listed in
`wanted`, and the caller loads them and repeats the check.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from dataplane.errors import OverLimit
from dataplane.relations import ELLIPSIS
from dataplane.relations.relationship import WILDCARD_ID, ObjectRef, Relationship, Subject
from dataplane.relations.schema import (
    Arrow,
    Exclusion,
    Expression,
    Intersection,
    Nil,
    RelationRef,
    Schema,
    Self,
    Union,
)

MAX_DEPTH: Final = 50
"""The maximum nesting depth of objects and sets, as in SpiceDB."""
MAX_STEPS: Final = 100_000


@dataclass(frozen=True, slots=True)
class PermissionResult:
    """The result of a check. `holds` is None if it depends on the context parameters listed in `missing`."""

    holds: bool | None
    missing: frozenset[str] = frozenset()


YES: Final = PermissionResult(True)
NO: Final = PermissionResult(False)

CaveatEvaluator = Callable[[Relationship], PermissionResult]
"""A function that evaluates a relationship's caveat."""


class RelationshipSet:
    """Loaded relationships, indexed by object and relation. `complete` means that all relevant ones are present."""

    def __init__(self, relationships: Iterable[Relationship] = (), *, complete: bool = False) -> None:
        self._found: dict[tuple[ObjectRef, str], list[Relationship]] = {}
        self._known: set[ObjectRef] = set()
        self._complete = complete
        for relationship in relationships:
            self._found.setdefault((relationship.resource, relationship.relation), []).append(relationship)

    def add(self, things: Iterable[ObjectRef], relationships: Iterable[Relationship]) -> None:
        """Add relationships and mark `things` as fully loaded."""
        self._known.update(things)
        for relationship in relationships:
            self._found.setdefault((relationship.resource, relationship.relation), []).append(relationship)

    def of(self, ref: ObjectRef, relation: str) -> Sequence[Relationship] | None:
        """Return an object's relationships for a relation, or None if they have not been loaded."""
        if not self._complete and ref not in self._known:
            return None
        return self._found.get((ref, relation), ())


@dataclass(slots=True)
class PermissionChecker:
    """An evaluator for one subject's permissions that reuses intermediate results across checks."""

    schema: Schema
    facts: RelationshipSet
    subject: Subject
    conditions: CaveatEvaluator
    wanted: set[ObjectRef] = field(default_factory=set)
    """The objects whose relationships are needed but missing from `facts`. Results are valid only if this is empty."""
    _memo: dict[tuple[ObjectRef, str], PermissionResult] = field(default_factory=dict)
    _in_progress: dict[tuple[ObjectRef, str], int] = field(default_factory=dict)
    _cycle_depth: float = math.inf
    """The depth of the outermost open check at which a cycle was cut. Deeper results are provisional and not cached."""
    _steps: int = 0

    def holds(self, ref: ObjectRef, name: str) -> PermissionResult:
        """Return whether the subject has the relation or permission `name` on `ref`. Raises `OverLimit`."""
        key = (ref, name)
        known = self._memo.get(key)
        if known is not None:
            return known
        if key in self._in_progress:  # A cycle adds no subjects.
            self._cycle_depth = min(self._cycle_depth, self._in_progress[key])
            return NO
        depth = len(self._in_progress)
        self._steps += 1
        if depth >= MAX_DEPTH or self._steps > MAX_STEPS:
            limit = f"{MAX_DEPTH} levels" if depth >= MAX_DEPTH else f"{MAX_STEPS} steps"
            raise OverLimit(f"The permission {name!r} of {ref} takes more than {limit} to check.")
        before, self._cycle_depth = self._cycle_depth, math.inf
        self._in_progress[key] = depth
        try:
            result = self._compute(ref, name)
        finally:
            del self._in_progress[key]
        if self._cycle_depth >= depth:
            self._memo[key] = result
            self._cycle_depth = before
        else:  # The result is valid only while the outer check is in progress.
            self._cycle_depth = min(self._cycle_depth, before)
        return result

    def _compute(self, thing: ObjectRef, name: str) -> PermissionResult:
        if self.subject == Subject(thing.type, thing.id, name):
            return YES
        definition = self.schema.definitions.get(thing.type)
        if definition is None:
            return NO
        expression = definition.permissions.get(name)
        if expression is not None:
            return self._evaluate(thing, expression)
        return any_of(self._applies(relationship) for relationship in self._relationships(thing, name))

    def _relationships(self, ref: ObjectRef, relation: str) -> Sequence[Relationship]:
        found = self.facts.of(ref, relation)
        if found is None:
            self.wanted.add(ref)
            return ()
        return found

    def _applies(self, relationship: Relationship) -> PermissionResult:
        """Return whether the relationship applies to the subject."""
        subject = relationship.subject
        if subject == self.subject:
            reached = YES
        elif subject.id == WILDCARD_ID:
            reached = YES if self.subject.type == subject.type and self.subject.relation == ELLIPSIS else NO
        elif subject.relation == ELLIPSIS:
            reached = NO
        else:
            reached = self.holds(subject.thing, subject.relation)
        return self._apply_caveat(relationship, reached)

    def _apply_caveat(self, relationship: Relationship, reached: PermissionResult) -> PermissionResult:
        if reached.holds is False or not relationship.caveat:
            return reached
        return all_of((self.conditions(relationship), reached))

    def _evaluate(self, ref: ObjectRef, expression: Expression) -> PermissionResult:
        match expression:
            case RelationRef(name):
                return self.holds(ref, name)
            case Union(parts):
                return any_of(self._evaluate(ref, part) for part in parts)
            case Intersection(parts):
                return all_of(self._evaluate(ref, part) for part in parts)
            case Exclusion(base, without):
                found = self._evaluate(ref, base)
                return found if found.holds is False else all_of((found, negate(self._evaluate(ref, without))))
            case Arrow(relation, name, every):
                followed = (self._follow(relationship, name) for relationship in self._relationships(ref, relation))
                return all_of_nonempty(followed) if every else any_of(followed)
            case Nil():
                return NO
            case Self():
                return YES if self.subject == Subject(ref.type, ref.id) else NO

    def _follow(self, relationship: Relationship, name: str) -> PermissionResult:
        target = relationship.subject.thing
        reached = self.holds(target, name) if self.schema.names(target.type, name) else NO
        return self._apply_caveat(relationship, reached)


def any_of(results: Iterable[PermissionResult]) -> PermissionResult:
    missing: frozenset[str] | None = None
    for result in results:
        if result.holds:
            return YES
        if result.holds is None:
            missing = (missing or frozenset()) | result.missing
    return NO if missing is None else PermissionResult(None, missing)


def all_of(results: Iterable[PermissionResult]) -> PermissionResult:
    missing: frozenset[str] | None = None
    for result in results:
        if result.holds is False:
            return NO
        if result.holds is None:
            missing = (missing or frozenset()) | result.missing
    return YES if missing is None else PermissionResult(None, missing)


def all_of_nonempty(results: Iterable[PermissionResult]) -> PermissionResult:
    """Combine results like `all_of`, but return NO if there are none."""
    found = list(results)
    return all_of(found) if found else NO


def negate(answer: PermissionResult) -> PermissionResult:
    return answer if answer.holds is None else NO if answer.holds else YES
