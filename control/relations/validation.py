"""Checks a schema and the expectations of a validation file in memory, without a database."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import Final

from control.relations.caveat_checks import caveat_evaluator, check_caveat_values, check_caveats
from control.relations.validation_file import SourceText, ValidationFile
from dataplane.errors import DomainError, InvalidArgument
from dataplane.relations import ELLIPSIS
from dataplane.relations.evaluate import PermissionChecker, PermissionResult, RelationshipSet
from dataplane.relations.relationship import WILDCARD_ID, ObjectRef, parse_context, parse_relationship
from dataplane.relations.schema import Schema
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_relationship, check_schema
from dataplane.relations.subject_lookup import SubjectLookup

_RESULT_WORDS: Final = {True: "allowed", False: "denied", None: "dependent on a caveat"}
_RESOURCE: Final = re.compile(r"([^:#]+):([^:#]+)#([^:#]+)")
_EXPECTED_SUBJECT: Final = re.compile(r"\[(\S+)(?: - \{([^}]*)\})?\](?: is .*)?")
_SUBJECT_SET: Final = re.compile(r"([^:]+):[^#]+#(\w+)")


def validated_schema(source: SourceText) -> Schema:
    """Parse and check a file's schema. Raise `InvalidArgument` if it is invalid."""
    schema = parse_schema("\n" * (source.line - 1) + source.text)  # Errors then name the line of the whole file.
    check_schema(schema)
    check_caveats(schema)
    return schema


def find_failures(file: ValidationFile, schema: Schema, now: datetime) -> list[str]:
    """Return a message with a line number for each invalid relationship and each unmet expectation."""
    failures: list[str] = []

    @contextmanager
    def checking(source: SourceText) -> Iterator[None]:
        try:
            yield
        except DomainError as error:
            failures.append(f"line {source.line}: {error}")

    facts = RelationshipSet(complete=True)
    for source in file.relationships:
        with checking(source):
            relationship = parse_relationship(source.text)
            check_relationship(schema, relationship)
            check_caveat_values(schema, relationship)
            if relationship.expires is None or relationship.expires > now:
                facts.add((), [relationship])
    if failures:  # The expectations would fail only because relationships are missing.
        return failures
    for source, expected in file.assertions:
        with checking(source):
            if (found := _evaluate(schema, facts, source.text)) is not expected:
                outcome = f"is {_RESULT_WORDS[found]}, but should be {_RESULT_WORDS[expected]}"
                failures.append(f"line {source.line}: {source.text} {outcome}")
    for source, entries in file.expected_subjects:
        with checking(source):
            differences = _subject_differences(schema, facts, source.text, entries)
            failures.extend(f"line {source.line}: {source.text} {each}" for each in differences)
    return failures


def _evaluate(schema: Schema, facts: RelationshipSet, assertion: str) -> bool | None:
    text, _, context = assertion.partition(" with ")
    check = parse_relationship(text)
    if check.caveat or check.expires or check.subject.id == WILDCARD_ID:
        raise InvalidArgument("assertion", assertion, 'name one subject, and add any context as `with {"name": 1}`')
    _require_defined(schema, check.resource.type, check.relation)
    _require_defined(schema, check.subject.type, check.subject.relation)
    caveats = caveat_evaluator(schema, parse_context(context or None))
    return PermissionChecker(schema, facts, check.subject, caveats).holds(check.resource, check.relation).holds


def _subject_differences(schema: Schema, facts: RelationshipSet, key: str, entries: Sequence[SourceText]) -> list[str]:
    """Compare the listed subjects with the actual ones. Sets such as `group:ops#member` need not be listed."""
    if (resource := _RESOURCE.fullmatch(key)) is None:
        raise InvalidArgument("validation key", key, "write TYPE:ID#PERMISSION")
    _require_defined(schema, resource[1], resource[3])
    listed = {name for entry in entries for name in _listed_subjects(entry.text)}
    kinds = {(name, ELLIPSIS) for name in schema.definitions}
    kinds |= {(found[1], found[2]) for found in map(_SUBJECT_SET.match, listed) if found}
    required: set[str] = set()
    optional: set[str] = set()
    for type_name, relation in kinds:
        lookup = SubjectLookup(schema, facts, type_name, relation, lambda _: PermissionResult(None))
        members = lookup.members(ObjectRef(resource[1], resource[2]), resource[3])
        everyone = members.others.holds
        for identity, result in (*members.known.items(), (WILDCARD_ID, members.others)):
            name = f"{type_name}:{identity}" + ("" if relation == ELLIPSIS else f"#{relation}")
            name += "[...]" if result.holds is None else ""
            is_implied = relation != ELLIPSIS or (identity != WILDCARD_ID and result.holds is everyone)
            if everyone is not False and result.holds not in (True, everyone):
                required.add(f"the exception {name}")
            elif result.holds is not False:
                (optional if is_implied else required).add(name)
    missing = [f"does not have {name}" for name in sorted(listed - required - optional)]
    return missing + [f"also has {name}" for name in sorted(required - listed)]


def _listed_subjects(entry: str) -> list[str]:
    if (found := _EXPECTED_SUBJECT.fullmatch(entry.replace(f"#{ELLIPSIS}", ""))) is None:
        raise InvalidArgument("expected subject", entry, "write [user:ann] is <document:plan#reader>")
    return [found[1], *(f"the exception {name}" for name in (found[2] or "").replace(",", " ").split())]


def _require_defined(schema: Schema, type_name: str, name: str) -> None:
    if type_name not in schema.definitions or (name != ELLIPSIS and not schema.names(type_name, name)):
        shown = type_name if name == ELLIPSIS else f"{type_name}#{name}"
        raise InvalidArgument("name", shown, "the file's schema does not define it")
