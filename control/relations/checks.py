"""Checks permissions and looks up permitted subjects and objects, always against the current relationships."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import Any, Final, TypeAlias

from django.db import connection, transaction

from control.relations import schemas
from control.relations.bucket_relations import inherited_from
from control.relations.fact_rows import load_facts
from control.relations.reachability import objects_above, relationships_below
from dataplane.errors import DomainError, InvalidArgument, OperationAborted, OverLimit
from dataplane.relations import ITSELF
from dataplane.relations.api_types import FoundSubject, NotDefined, Question
from dataplane.relations.evaluate import MAX_DEPTH, NO, Answer, Check, Conditions, Facts, any_of
from dataplane.relations.relationship import EVERYONE, Relationship, Subject, Thing
from dataplane.relations.schema import Schema
from dataplane.relations.subject_lookup import Search
from dataplane.relations.tree import Branch, Operation, Tree, expand

AT_ONCE: Final = 200
"""The number of objects checked in one batch."""
CANDIDATES: Final = 10_000
"""The maximum number of candidate objects per type when all results are needed at once."""
FIRST_CANDIDATES: Final = 2_000
MOST_CANDIDATES: Final = 100_000
"""The number of candidate objects fetched by each query after the first in a paginated lookup."""
TRIES: Final = 5
"""The maximum number of attempts when the schema changes during a check."""

Asked: TypeAlias = tuple[Thing, str]
"""An object, and a relation or permission on it."""


def check(tenant_id: int, question: Question) -> Answer:
    """Evaluate one permission check. Raises `NotDefined`, `OverLimit` or `InvalidArgument`."""
    return check_things(tenant_id, question.subject, [question.thing], question.name, question.context)[0]


def check_all(tenant_id: int, questions: Sequence[Question]) -> list[Answer | DomainError]:
    """Return a result or an error for each check. Checks that differ only in their object are evaluated together."""
    alike: dict[str, list[int]] = {}
    for number, question in enumerate(questions):
        key = (str(question.subject), question.name, question.thing.type, sorted(question.context.items()))
        alike.setdefault(repr(key), []).append(number)
    answers: list[Answer | DomainError] = [NO] * len(questions)
    for numbers in alike.values():
        first = questions[numbers[0]]
        things = [questions[number].thing for number in numbers]
        found: Sequence[Answer | DomainError]
        try:
            found = check_things(tenant_id, first.subject, things, first.name, first.context)
        except DomainError as error:
            found = [error] * len(numbers)
        for number, answer in zip(numbers, found, strict=True):
            answers[number] = answer
    return answers


def check_things(
    tenant_id: int, subject: Subject, things: Sequence[Thing], name: str, context: Mapping[str, Any]
) -> list[Answer]:
    """Return for each object whether the subject has the relation or permission, directly or by S3 inheritance."""
    if subject.id == EVERYONE:
        raise InvalidArgument("subject", str(subject), "ask about one subject, not about everyone")
    inherited = inherited_from(tenant_id, things, name)
    containers = dict.fromkeys(container for found in inherited.values() for container in found)

    def asked(schema: Schema) -> list[Asked]:
        for type_name in {thing.type for thing in things}:
            _require(schema, type_name, name)
        _require(schema, subject.type, subject.relation)
        return [(thing, name) for thing in (*things, *containers) if schema.names(thing.type, name) or name == ITSELF]

    answers = _answers(tenant_id, subject, asked, lambda schema: _conditions(schema, context))
    return [any_of(answers.get((each, name), NO) for each in (thing, *inherited.get(thing, ()))) for thing in things]


def held(tenant_id: int, subject: Subject, things: Sequence[Thing], names: Collection[str]) -> list[frozenset[str]]:
    """Return, for each object, those of `names` that the subject definitely has on it.

    Relations and permissions that the schema does not define are omitted.
    """

    def asked(schema: Schema) -> list[Asked]:
        if subject.type not in schema.definitions:
            return []
        return [(thing, name) for thing in things for name in names if schema.names(thing.type, name)]

    answers = _answers(tenant_id, subject, asked, _certain_conditions)
    return [frozenset(name for name in names if answers.get((thing, name), NO).holds) for thing in things]


def _answers(
    tenant_id: int,
    subject: Subject,
    asked: Callable[[Schema], Sequence[Asked]],
    conditions_of: Callable[[Schema], Conditions],
) -> dict[Asked, Answer]:
    """Evaluate the checks that `asked` derives from the schema, retrying if the cached schema is stale."""
    changed_at, schema = schemas.current(tenant_id)
    for _ in range(TRIES):
        try:
            questions = asked(schema)
        except NotDefined:  # The cached schema may be stale.
            before, (changed_at, schema) = changed_at, schemas.renewed(tenant_id)
            if changed_at == before:
                raise
            continue
        conditions = conditions_of(schema)
        if schema.has_computed_sets:
            with _one_snapshot():
                found_at, answers = _in_steps(tenant_id, Check(schema, Facts(), subject, conditions), questions)
        else:
            things = dict.fromkeys(thing for thing, _ in questions)
            found_at, relationships = load_facts(tenant_id, schema, subject, things, sets=True)
            run = Check(schema, Facts(relationships, complete=True), subject, conditions)
            answers = {question: run.holds(*question) for question in questions}
        if found_at == changed_at:
            return answers
        changed_at, schema = schemas.renewed(tenant_id)
    raise OperationAborted("the schema")


class Resources:
    """A paginated lookup of the objects of a type on which a subject has a permission.

    Results are in byte order of their IDs. The object in `question` is ignored.
    """

    def __init__(self, tenant_id: int, type_name: str, question: Question, *, after: str = "") -> None:
        self._tenant_id = tenant_id
        self._type = type_name
        self._question = question
        self._after = after
        self._candidates: Sequence[str] = ()
        self._checked = 0
        self._at_once = FIRST_CANDIDATES
        self._whole = False

    def page(self) -> list[tuple[str, Answer]]:
        """Return the next page, or an empty list at the end. The call can be retried after an exception."""
        question = self._question
        while some := self._next():
            things = [Thing(self._type, each) for each in some]
            answers = check_things(self._tenant_id, question.subject, things, question.name, question.context)
            self._checked += len(some)
            if found := [
                (each, answer) for each, answer in zip(some, answers, strict=True) if answer.holds is not False
            ]:
                return found
        return []

    def _next(self) -> Sequence[str]:
        """Return the next batch of candidate IDs.

        The query costs about the same for any limit, so a small first fetch is followed by large ones.
        """
        if self._checked == len(self._candidates) and not self._whole:
            after = self._candidates[-1] if self._candidates else self._after
            found = objects_above(self._tenant_id, self._question.subject, self._type, after=after, limit=self._at_once)
            self._whole = len(found) < self._at_once
            self._candidates, self._checked, self._at_once = found, 0, MOST_CANDIDATES
        return self._candidates[self._checked : self._checked + AT_ONCE]


def resources(tenant_id: int, type_name: str, question: Question, *, after: str = "") -> Iterator[tuple[str, Answer]]:
    """Yield the results of a `Resources` lookup one at a time."""
    found = Resources(tenant_id, type_name, question, after=after)
    while page := found.page():
        yield from page


def things_with(
    tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
) -> list[Thing]:
    """Return the objects of `types` with IDs starting with `id_prefix` on which the subject definitely has `name`.

    Raises `OverLimit` if there are more than `limit`.
    """
    just_before = id_prefix and id_prefix[:-1] + chr(ord(id_prefix[-1]) - 1) + "\x7f"
    found: list[Thing] = []
    for type_name in types:
        ids = objects_above(tenant_id, subject, type_name, after=just_before, limit=CANDIDATES)
        things = [Thing(type_name, each) for each in ids if each.startswith(id_prefix)]
        for start in range(0, len(things), AT_ONCE):
            some = things[start : start + AT_ONCE]
            found += [thing for thing, names in zip(some, held(tenant_id, subject, some, [name]), strict=True) if names]
            if len(found) > limit:
                break
        if len(found) > limit or len(things) == CANDIDATES:
            raise OverLimit(f"{subject} has the permission {name!r} on more than {limit} objects in {id_prefix!r}.")
    return found


def subjects(tenant_id: int, question: Question) -> list[FoundSubject]:
    """Return the subjects that have the permission, sorted by ID, with the wildcard first if it applies.

    The subject in `question` gives the type and relation to look for. Its ID is ignored.
    """
    thing, name = question.thing, question.name
    type_name, relation = question.subject.type, question.subject.relation
    with _one_snapshot():
        schema = schemas.renewed(tenant_id)[1]
        _require(schema, thing.type, name)
        _require(schema, type_name, relation)
        things = _with_containers(tenant_id, schema, thing, name)
        relationships = relationships_below(tenant_id, things)
    search = Search(
        schema, Facts(relationships, complete=True), type_name, relation, _conditions(schema, question.context)
    )
    members = search.union(search.members(each, name) for each in things)
    found = [FoundSubject(each, answer) for each, answer in sorted(members.known.items()) if answer.holds is not False]
    if members.others.holds is not False:
        excluded = sorted(each for each, answer in members.known.items() if answer.holds is False)
        found.insert(0, FoundSubject(EVERYONE, members.others, excluded))
    return found


def expanded(tenant_id: int, thing: Thing, name: str) -> Tree:
    """Return the expansion tree of a permission, including the subjects of its relations."""
    with _one_snapshot():
        schema = schemas.renewed(tenant_id)[1]
        _require(schema, thing.type, name)
        things = _with_containers(tenant_id, schema, thing, name)
        facts = Facts(relationships_below(tenant_id, things), complete=True)
    trees = [expand(schema, facts, each, name) for each in things]
    return trees[0] if len(trees) == 1 else Branch(thing, name, Operation.UNION, trees)


def _with_containers(tenant_id: int, schema: Schema, thing: Thing, name: str) -> list[Thing]:
    containers = inherited_from(tenant_id, [thing], name).get(thing, ())
    return [thing, *(each for each in containers if schema.names(each.type, name))]


def _in_steps(tenant_id: int, first: Check, questions: Sequence[Asked]) -> tuple[datetime | None, dict[Asked, Answer]]:
    """Evaluate checks by alternately loading relationships and evaluating them.

    When set membership depends on permissions, only evaluation reveals which relationships are needed next.
    """
    schema, facts, subject = first.schema, first.facts, first.subject
    wanted = {thing for thing, _ in questions}
    for _ in range(MAX_DEPTH):
        found_at, relationships = load_facts(tenant_id, schema, subject, wanted, sets=False)
        arrows = (each for each in relationships if (each.resource.type, each.relation) in schema.arrows)
        facts.add({*wanted, *(each.subject.thing for each in arrows)}, relationships)
        run = Check(schema, facts, subject, first.conditions)
        answers = {question: run.holds(*question) for question in questions}
        if not run.wanted:
            return found_at, answers
        wanted = run.wanted
    raise OverLimit(f"The permission takes more than {MAX_DEPTH} steps to check.")


def _require(schema: Schema, type_name: str, name: str) -> None:
    if type_name not in schema.definitions:
        raise NotDefined("definition", type_name)
    if name != ITSELF and not schema.names(type_name, name):
        raise NotDefined("relation or permission", f"{type_name}#{name}")


def _conditions(schema: Schema, context: Mapping[str, Any]) -> Conditions:
    def met(relationship: Relationship) -> Answer:
        from dataplane.relations.caveats import is_met  # noqa: PLC0415 - an extra brings what it needs

        return is_met(schema.caveats[relationship.caveat], relationship.context, context)

    return met


def _certain_conditions(schema: Schema) -> Conditions:
    """Return a caveat evaluator for callers without context.

    A caveat that cannot be evaluated has an unknown result.
    """
    met = _conditions(schema, {})

    def certain(relationship: Relationship) -> Answer:
        try:
            return met(relationship)
        except (ImportError, InvalidArgument):
            return Answer(None)

    return certain


@contextmanager
def _one_snapshot() -> Iterator[None]:
    """Open a read-only transaction in which all statements see the same snapshot."""
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        yield
