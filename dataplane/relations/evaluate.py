"""Evaluates whether a schema and a set of relationships give a subject a permission.

Relationships are passed in as `Facts`. If relevant ones have not been loaded, their objects are listed in `wanted`, and
the caller loads them and repeats the check.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from dataplane.errors import OverLimit
from dataplane.relations import ITSELF
from dataplane.relations.relationship import EVERYONE, Relationship, Subject, Thing
from dataplane.relations.schema import (
    Arrow,
    Exclusion,
    Expression,
    Intersection,
    Named,
    Nobody,
    Schema,
    Self,
    Union,
)

MAX_DEPTH: Final = 50
"""The maximum nesting depth of objects and sets, as in SpiceDB."""
MAX_STEPS: Final = 100_000


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of a check. `holds` is None if it depends on the context parameters listed in `missing`."""

    holds: bool | None
    missing: frozenset[str] = frozenset()


YES: Final = Answer(True)
NO: Final = Answer(False)

Conditions = Callable[[Relationship], Answer]
"""A function that evaluates a relationship's caveat."""


class Facts:
    """Loaded relationships, indexed by object and relation. `complete` means that all relevant ones are present."""

    def __init__(self, relationships: Iterable[Relationship] = (), *, complete: bool = False) -> None:
        self._found: dict[tuple[Thing, str], list[Relationship]] = {}
        self._known: set[Thing] = set()
        self._complete = complete
        for relationship in relationships:
            self._found.setdefault((relationship.resource, relationship.relation), []).append(relationship)

    def add(self, things: Iterable[Thing], relationships: Iterable[Relationship]) -> None:
        """Add relationships and mark `things` as fully loaded."""
        self._known.update(things)
        for relationship in relationships:
            self._found.setdefault((relationship.resource, relationship.relation), []).append(relationship)

    def of(self, thing: Thing, relation: str) -> Sequence[Relationship] | None:
        """Return an object's relationships for a relation, or None if they have not been loaded."""
        if not self._complete and thing not in self._known:
            return None
        return self._found.get((thing, relation), ())


@dataclass(slots=True)
class Check:
    """An evaluator for one subject's permissions that reuses intermediate results across checks."""

    schema: Schema
    facts: Facts
    subject: Subject
    conditions: Conditions
    wanted: set[Thing] = field(default_factory=set)
    """The objects whose relationships are needed but missing from `facts`. Results are valid only if this is empty."""
    _memo: dict[tuple[Thing, str], Answer] = field(default_factory=dict)
    _open: dict[tuple[Thing, str], int] = field(default_factory=dict)
    _cut: float = math.inf
    """The depth of the outermost open check at which a cycle was cut. Deeper results are provisional and not cached."""
    _steps: int = 0

    def holds(self, thing: Thing, name: str) -> Answer:
        """Return whether the subject has the relation or permission `name` on `thing`. Raises `OverLimit`."""
        key = (thing, name)
        known = self._memo.get(key)
        if known is not None:
            return known
        if key in self._open:  # A cycle adds no subjects.
            self._cut = min(self._cut, self._open[key])
            return NO
        depth = len(self._open)
        self._steps += 1
        if depth >= MAX_DEPTH or self._steps > MAX_STEPS:
            limit = f"{MAX_DEPTH} levels" if depth >= MAX_DEPTH else f"{MAX_STEPS} steps"
            raise OverLimit(f"The permission {name!r} of {thing} takes more than {limit} to check.")
        before, self._cut = self._cut, math.inf
        self._open[key] = depth
        try:
            answer = self._answer(thing, name)
        finally:
            del self._open[key]
        if self._cut >= depth:
            self._memo[key] = answer
            self._cut = before
        else:  # The result is valid only while the outer check is in progress.
            self._cut = min(self._cut, before)
        return answer

    def _answer(self, thing: Thing, name: str) -> Answer:
        if self.subject == Subject(thing.type, thing.id, name):
            return YES
        definition = self.schema.definitions.get(thing.type)
        if definition is None:
            return NO
        expression = definition.permissions.get(name)
        if expression is not None:
            return self._evaluate(thing, expression)
        return any_of(self._reaches(relationship) for relationship in self._facts_of(thing, name))

    def _facts_of(self, thing: Thing, relation: str) -> Sequence[Relationship]:
        found = self.facts.of(thing, relation)
        if found is None:
            self.wanted.add(thing)
            return ()
        return found

    def _reaches(self, relationship: Relationship) -> Answer:
        """Return whether the relationship applies to the subject."""
        subject = relationship.subject
        if subject == self.subject:
            reached = YES
        elif subject.id == EVERYONE:
            reached = YES if self.subject.type == subject.type and self.subject.relation == ITSELF else NO
        elif subject.relation == ITSELF:
            reached = NO
        else:
            reached = self.holds(subject.thing, subject.relation)
        return self._under_condition(relationship, reached)

    def _under_condition(self, relationship: Relationship, reached: Answer) -> Answer:
        if reached.holds is False or not relationship.caveat:
            return reached
        return all_of((self.conditions(relationship), reached))

    def _evaluate(self, thing: Thing, expression: Expression) -> Answer:
        match expression:
            case Named(name):
                return self.holds(thing, name)
            case Union(parts):
                return any_of(self._evaluate(thing, part) for part in parts)
            case Intersection(parts):
                return all_of(self._evaluate(thing, part) for part in parts)
            case Exclusion(base, without):
                found = self._evaluate(thing, base)
                return found if found.holds is False else all_of((found, opposite(self._evaluate(thing, without))))
            case Arrow(relation, name, every):
                onward = (self._follow(relationship, name) for relationship in self._facts_of(thing, relation))
                return each_of(onward) if every else any_of(onward)
            case Nobody():
                return NO
            case Self():
                return YES if self.subject == Subject(thing.type, thing.id) else NO

    def _follow(self, relationship: Relationship, name: str) -> Answer:
        target = relationship.subject.thing
        reached = self.holds(target, name) if self.schema.names(target.type, name) else NO
        return self._under_condition(relationship, reached)


def any_of(answers: Iterable[Answer]) -> Answer:
    missing: frozenset[str] | None = None
    for answer in answers:
        if answer.holds:
            return YES
        if answer.holds is None:
            missing = (missing or frozenset()) | answer.missing
    return NO if missing is None else Answer(None, missing)


def all_of(answers: Iterable[Answer]) -> Answer:
    missing: frozenset[str] | None = None
    for answer in answers:
        if answer.holds is False:
            return NO
        if answer.holds is None:
            missing = (missing or frozenset()) | answer.missing
    return YES if missing is None else Answer(None, missing)


def each_of(answers: Iterable[Answer]) -> Answer:
    """Combine results like `all_of`, but return NO if there are none."""
    found = list(answers)
    return all_of(found) if found else NO


def opposite(answer: Answer) -> Answer:
    return answer if answer.holds is None else NO if answer.holds else YES
