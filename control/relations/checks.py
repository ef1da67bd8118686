"""Checks permissions and looks up permitted subjects and objects, always against the current relationships."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from control.relations import schemas
from control.relations.bucket_relations import inherited_from
from control.relations.caveat_checks import caveat_evaluator
from control.relations.fact_rows import load_facts
from control.relations.reachability import reachable_objects, reachable_relationships
from control.services.snapshot import read_snapshot
from dataplane.errors import DomainError, InvalidArgument, OperationAborted, OverLimit
from dataplane.relations import ELLIPSIS
from dataplane.relations.api_types import CheckRequest, FoundSubject, NotDefined
from dataplane.relations.evaluate import (
    MAX_DEPTH,
    NO,
    CaveatEvaluator,
    PermissionChecker,
    PermissionResult,
    RelationshipSet,
    all_of,
    any_of,
    negate,
)
from dataplane.relations.inheritance import EXCLUSIONS, exclusion_of, with_exclusions
from dataplane.relations.relationship import WILDCARD_ID, ObjectRef, Relationship, Subject
from dataplane.relations.schema import Schema
from dataplane.relations.subject_lookup import SubjectLookup, SubjectSet
from dataplane.relations.tree import Branch, ExpansionTree, SetOperation, expand, expand_expression

BATCH_SIZE: Final = 200
"""The number of objects checked in one batch."""
UNPAGED_CANDIDATE_LIMIT: Final = 10_000
"""The maximum number of candidate objects per type when all results are needed at once."""
FIRST_CANDIDATES: Final = 2_000
MAX_CANDIDATES: Final = 100_000
"""The number of candidate objects fetched by each query after the first in a paginated lookup."""
MAX_ATTEMPTS: Final = 5
"""The maximum number of attempts when the schema changes during a check."""

type CheckTarget = tuple[ObjectRef, str]
"""An object, and a relation or permission on it."""


def check(tenant_id: int, question: CheckRequest) -> PermissionResult:
    """Evaluate one permission check. Raises `NotDefined`, `OverLimit` or `InvalidArgument`."""
    return check_objects(tenant_id, question.subject, [question.thing], question.name, question.context)[0]


def check_all(tenant_id: int, questions: Sequence[CheckRequest]) -> list[PermissionResult | DomainError]:
    """Return a result or an error for each check. Checks that differ only in their object are evaluated together."""
    groups: dict[str, list[int]] = {}
    for number, question in enumerate(questions):
        key = (str(question.subject), question.name, question.thing.type, sorted(question.context.items()))
        groups.setdefault(repr(key), []).append(number)
    results: dict[int, PermissionResult | DomainError] = {}
    for indexes in groups.values():
        first = questions[indexes[0]]
        refs = [questions[number].thing for number in indexes]
        found: Sequence[PermissionResult | DomainError]
        try:
            found = check_objects(tenant_id, first.subject, refs, first.name, first.context)
        except DomainError as error:
            found = [error] * len(indexes)
        results.update(zip(indexes, found, strict=True))
    return [results[number] for number in range(len(questions))]


def check_objects(
    tenant_id: int, subject: Subject, refs: Sequence[ObjectRef], name: str, context: Mapping[str, Any]
) -> list[PermissionResult]:
    """Return for each object whether the subject has the relation or permission, directly or by S3 inheritance."""
    if subject.id == WILDCARD_ID:
        raise InvalidArgument("subject", str(subject), "ask about one subject, not about everyone")
    inherited = inherited_from(tenant_id, refs, name)
    containers = dict.fromkeys(container for found in inherited.values() for container in found)
    exclusion = exclusion_of(name)

    def targets_of(schema: Schema) -> list[CheckTarget]:
        for type_name in {ref.type for ref in refs}:
            _require_defined(schema, type_name, name)
        _require_defined(schema, subject.type, subject.relation)
        own = [(ref, name) for ref in (*refs, *containers) if schema.names(ref.type, name) or name == ELLIPSIS]
        return own + [(ref, exclusion) for ref in (*inherited, *containers) if schema.names(ref.type, exclusion)]

    results = _evaluate(tenant_id, subject, targets_of, lambda schema: caveat_evaluator(schema, context))

    def result_for(ref: ObjectRef) -> PermissionResult:
        result = NO
        for level in (*inherited.get(ref, ()), ref):
            from_above = all_of((result, negate(results.get((level, exclusion), NO))))
            result = any_of((results.get((level, name), NO), from_above))
        return result

    return [result_for(ref) for ref in refs]


def held_permissions(
    tenant_id: int, subject: Subject, refs: Sequence[ObjectRef], names: Collection[str]
) -> list[frozenset[str]]:
    """Return, for each object, those of `names` that the subject definitely has on it.

    Relations and permissions that the schema does not define are omitted. An exclusion counts unless it definitely
    does not apply.
    """

    def targets_of(schema: Schema) -> list[CheckTarget]:
        if subject.type not in schema.definitions:
            return []
        return [(ref, name) for ref in refs for name in names if schema.names(ref.type, name)]

    results = _evaluate(tenant_id, subject, targets_of, _conditions_without_context)

    def is_held(ref: ObjectRef, name: str) -> bool:
        holds = results.get((ref, name), NO).holds
        return name in EXCLUSIONS if holds is None else holds

    return [frozenset(name for name in names if is_held(ref, name)) for ref in refs]


def _evaluate(
    tenant_id: int,
    subject: Subject,
    targets_of: Callable[[Schema], Sequence[CheckTarget]],
    conditions_of: Callable[[Schema], CaveatEvaluator],
) -> dict[CheckTarget, PermissionResult]:
    """Evaluate the checks that `targets_of` derives from the schema, retrying if the cached schema is stale."""
    changed_at, schema = schemas.cached(tenant_id)
    for _ in range(MAX_ATTEMPTS):
        schema = with_exclusions(schema)
        try:
            questions = targets_of(schema)
        except NotDefined:  # The cached schema may be stale.
            before, (changed_at, schema) = changed_at, schemas.reload(tenant_id)
            if changed_at == before:
                raise
            continue
        conditions = conditions_of(schema)
        if schema.has_computed_sets:
            with read_snapshot():
                found_at, results = _evaluate_iteratively(
                    tenant_id, PermissionChecker(schema, RelationshipSet(), subject, conditions), questions
                )
        else:
            refs = dict.fromkeys(ref for ref, _ in questions)
            found_at, relationships = load_facts(tenant_id, schema, subject, refs, sets=True)
            run = PermissionChecker(schema, RelationshipSet(relationships, complete=True), subject, conditions)
            results = {question: run.holds(*question) for question in questions}
        if found_at == changed_at:
            return results
        changed_at, schema = schemas.reload(tenant_id)
    raise OperationAborted("the schema")


class ResourceLookup:
    """A paginated lookup of the objects of a type on which a subject has a permission.

    Results are in byte order of their IDs. The object in `question` is ignored.
    """

    def __init__(self, tenant_id: int, type_name: str, question: CheckRequest, *, after: str = "") -> None:
        self._tenant_id = tenant_id
        self._type = type_name
        self._question = question
        self._after = after
        self._candidates: Sequence[str] = ()
        self._checked = 0
        self._fetch_size = FIRST_CANDIDATES
        self._exhausted = False

    def page(self) -> list[tuple[str, PermissionResult]]:
        """Return the next page, or an empty list at the end. The call can be retried after an exception."""
        question = self._question
        while batch := self._next_batch():
            refs = [ObjectRef(self._type, each) for each in batch]
            results = check_objects(self._tenant_id, question.subject, refs, question.name, question.context)
            self._checked += len(batch)
            if found := [
                (each, result) for each, result in zip(batch, results, strict=True) if result.holds is not False
            ]:
                return found
        return []

    def _next_batch(self) -> Sequence[str]:
        """Return the next batch of candidate IDs.

        The query costs about the same for any limit, so a small first fetch is followed by large ones.
        """
        if self._checked == len(self._candidates) and not self._exhausted:
            after = self._candidates[-1] if self._candidates else self._after
            found = reachable_objects(
                self._tenant_id, self._question.subject, self._type, after=after, limit=self._fetch_size
            )
            self._exhausted = len(found) < self._fetch_size
            self._candidates, self._checked, self._fetch_size = found, 0, MAX_CANDIDATES
        return self._candidates[self._checked : self._checked + BATCH_SIZE]


def lookup_resources(
    tenant_id: int, type_name: str, question: CheckRequest, *, after: str = ""
) -> Iterator[tuple[str, PermissionResult]]:
    """Yield the results of a `ResourceLookup` lookup one at a time."""
    found = ResourceLookup(tenant_id, type_name, question, after=after)
    while page := found.page():
        yield from page


def permitted_objects(
    tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
) -> list[ObjectRef]:
    """Return the objects of `types` with IDs starting with `id_prefix` on which the subject definitely has `name`.

    Raises `OverLimit` if there are more than `limit`.
    """
    if name in EXCLUSIONS:
        schema = with_exclusions(schemas.reload(tenant_id)[1])
        types = [type_name for type_name in types if schema.names(type_name, name)]
    just_before = id_prefix and id_prefix[:-1] + chr(ord(id_prefix[-1]) - 1) + "\x7f"
    found: list[ObjectRef] = []
    for type_name in types:
        ids = reachable_objects(tenant_id, subject, type_name, after=just_before, limit=UNPAGED_CANDIDATE_LIMIT)
        refs = [ObjectRef(type_name, each) for each in ids if each.startswith(id_prefix)]
        for start in range(0, len(refs), BATCH_SIZE):
            batch = refs[start : start + BATCH_SIZE]
            found += [
                ref
                for ref, names in zip(batch, held_permissions(tenant_id, subject, batch, [name]), strict=True)
                if names
            ]
            if len(found) > limit:
                break
        if len(found) > limit or len(refs) == UNPAGED_CANDIDATE_LIMIT:
            raise OverLimit(f"{subject} has the permission {name!r} on more than {limit} objects in {id_prefix!r}.")
    return found


def lookup_subjects(tenant_id: int, question: CheckRequest) -> list[FoundSubject]:
    """Return the subjects that have the permission, sorted by ID, with the wildcard first if it applies.

    The subject in `question` gives the type and relation to look for. Its ID is ignored.
    """
    ref, name = question.thing, question.name
    type_name, relation = question.subject.type, question.subject.relation
    with read_snapshot():
        schema = with_exclusions(schemas.reload(tenant_id)[1])
        _require_defined(schema, ref.type, name)
        _require_defined(schema, type_name, relation)
        refs = _with_containers(tenant_id, schema, ref, name)
        relationships = reachable_relationships(tenant_id, refs)
    search = SubjectLookup(
        schema,
        RelationshipSet(relationships, complete=True),
        type_name,
        relation,
        caveat_evaluator(schema, question.context),
    )
    members = SubjectSet()
    for level in refs:
        if schema.names(level.type, exclusion_of(name)):
            members = search.difference(members, search.members(level, exclusion_of(name)))
        members = search.union((members, search.members(level, name)))
    found = [FoundSubject(each, result) for each, result in sorted(members.known.items()) if result.holds is not False]
    if members.others.holds is not False:
        excluded = sorted(each for each, result in members.known.items() if result.holds is False)
        found.insert(0, FoundSubject(WILDCARD_ID, members.others, excluded))
    return found


def expand_permission(tenant_id: int, ref: ObjectRef, name: str) -> ExpansionTree:
    """Return the expansion tree of a permission, including the subjects of its relations."""
    with read_snapshot():
        schema = with_exclusions(schemas.reload(tenant_id)[1])
        _require_defined(schema, ref.type, name)
        refs = _with_containers(tenant_id, schema, ref, name)
        facts = RelationshipSet(reachable_relationships(tenant_id, refs), complete=True)
    trees: list[ExpansionTree] = []
    for level in refs:
        if trees and (exclusion := schema.definitions[level.type].permissions.get(exclusion_of(name))):
            from_above = Branch(level, name, SetOperation.UNION, trees)
            excluded = expand_expression(schema, facts, level, name, exclusion)
            trees = [Branch(level, name, SetOperation.EXCLUSION, [from_above, excluded])]
        trees.append(expand(schema, facts, level, name))
    return trees[0] if len(trees) == 1 else Branch(ref, name, SetOperation.UNION, [trees[-1], *trees[:-1]])


def _with_containers(tenant_id: int, schema: Schema, ref: ObjectRef, name: str) -> list[ObjectRef]:
    """Return the levels that define the permission, from the bucket down to `ref`."""
    containers = inherited_from(tenant_id, [ref], name).get(ref, ())
    return [*(each for each in containers if schema.names(each.type, name)), ref]


def _evaluate_iteratively(
    tenant_id: int, first: PermissionChecker, questions: Sequence[CheckTarget]
) -> tuple[datetime | None, dict[CheckTarget, PermissionResult]]:
    """Evaluate checks by alternately loading relationships and evaluating them.

    When set membership depends on permissions, only evaluation reveals which relationships are needed next.
    """
    schema, facts, subject = first.schema, first.facts, first.subject
    wanted = {ref for ref, _ in questions}
    for _ in range(MAX_DEPTH):
        found_at, relationships = load_facts(tenant_id, schema, subject, wanted, sets=False)
        arrows = (each for each in relationships if (each.resource.type, each.relation) in schema.arrows)
        facts.add({*wanted, *(each.subject.thing for each in arrows)}, relationships)
        run = PermissionChecker(schema, facts, subject, first.conditions)
        results = {question: run.holds(*question) for question in questions}
        if not run.wanted:
            return found_at, results
        wanted = run.wanted
    raise OverLimit(f"The permission takes more than {MAX_DEPTH} steps to check.")


def _require_defined(schema: Schema, type_name: str, name: str) -> None:
    if type_name not in schema.definitions:
        raise NotDefined("definition", type_name)
    if name != ELLIPSIS and not schema.names(type_name, name):
        raise NotDefined("relation or permission", f"{type_name}#{name}")


def _conditions_without_context(schema: Schema) -> CaveatEvaluator:
    """Return a caveat evaluator for callers without context.

    A caveat that cannot be evaluated has an unknown result.
    """
    met = caveat_evaluator(schema, {})

    def certain(relationship: Relationship) -> PermissionResult:
        try:
            return met(relationship)
        except ImportError, InvalidArgument:
            return PermissionResult(None)

    return certain
