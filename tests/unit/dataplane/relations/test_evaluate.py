"""What follows from relationships."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.errors import InvalidArgument, OverLimit
from dataplane.relations.caveats import check_caveat, evaluate_caveat
from dataplane.relations.evaluate import MAX_DEPTH, PermissionChecker, PermissionResult, RelationshipSet
from dataplane.relations.relationship import ObjectRef, Relationship, Subject, parse_relationship
from dataplane.relations.schema import Caveat, Schema
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_schema

SCHEMA = parse_schema(
    """
    definition user {}
    definition group { relation member: user | group#member }
    caveat office_hours(hour int) { hour >= 8 && hour < 18 }
    definition folder {
        relation parent: folder
        relation reader: user | user:* | group#member | user with office_hours
        relation banned: user | group#member
        relation approver: user
        permission view = (reader + parent->view) - banned
        permission publish = view & approver
        permission view_all = parent.all(view)
    }
    """
)
check_schema(SCHEMA)

FACTS = """
    folder:a#reader@group:staff#member
    group:staff#member@group:ops#member
    group:ops#member@user:ann
    group:ops#member@group:staff#member
    folder:b#parent@folder:a
    folder:b#banned@user:bob
    folder:b#approver@user:ann
    group:staff#member@user:bob
    folder:open#reader@user:*
    folder:open#banned@group:ops#member
    folder:timed#reader@user:ann[office_hours]
    folder:timed#reader@user:bob[office_hours:{"hour":9}]
    folder:two#parent@folder:a
    folder:two#parent@folder:b
    """


def holds(
    question: str, context: dict[str, Any] | None = None, facts: str = FACTS, schema: Schema = SCHEMA
) -> PermissionResult:
    asked = parse_relationship(question)

    def conditions(relationship: Relationship) -> PermissionResult:
        return evaluate_caveat(schema.caveats[relationship.caveat], relationship.context, context or {})

    known = RelationshipSet(map(parse_relationship, facts.split()), complete=True)
    return PermissionChecker(schema, known, asked.subject, conditions).holds(asked.resource, asked.relation)


@pytest.mark.parametrize(
    ("question", "expected"),
    [
        ("folder:a#view@user:ann", True),
        ("folder:a#view@user:eve", False),
        ("folder:b#view@user:ann", True),
        ("folder:b#view@user:bob", False),
        ("folder:b#publish@user:ann", True),
        ("folder:a#publish@user:ann", False),
        ("folder:open#view@user:eve", True),
        ("folder:open#view@user:ann", False),
        ("folder:two#view_all@user:ann", True),
        ("folder:two#view_all@user:bob", False),
        ("folder:a#view_all@user:ann", False),
        ("folder:a#reader@group:ops#member", True),
        ("folder:timed#view@user:bob", True),
        ("folder:timed#view@user:ann", None),
    ],
)
def test_answers(question: str, expected: bool | None) -> None:
    assert holds(question).holds is expected


def test_a_caveat_asks_for_what_is_missing() -> None:
    question = "folder:timed#view@user:ann"
    assert holds(question).missing == {"hour"}
    assert holds(question, {"hour": 9}).holds is True
    assert holds(question, {"hour": 20.0}).holds is False
    assert holds("folder:timed#view@user:bob", {"hour": 20}).holds is True, "what the relationship says counts"
    with pytest.raises(InvalidArgument, match="must be of type int"):
        holds(question, {"hour": "late"})


def test_groups_within_each_other_have_a_limit() -> None:
    chain = "\n".join(f"group:g{n}#member@group:g{n + 1}#member" for n in range(MAX_DEPTH + 1))
    last = f"\ngroup:g{MAX_DEPTH + 1}#member@user:ann"
    with pytest.raises(OverLimit, match="more than 50 levels"):
        holds("group:g0#member@user:ann", facts=chain + last)
    assert holds("group:g10#member@user:ann", facts=chain + last).holds is True


def test_unknown_objects_are_asked_for() -> None:
    facts = RelationshipSet()
    check = PermissionChecker(SCHEMA, facts, Subject("user", "ann"), lambda _: PermissionResult(True))
    assert check.holds(ObjectRef("folder", "b"), "view").holds is False
    assert check.wanted == {ObjectRef("folder", "b")}


@pytest.mark.parametrize(
    ("parameters", "expression", "context", "expected"),
    [
        (
            {"user_ip": "ipaddress", "net": "string"},
            "user_ip.in_cidr(net)",
            {"user_ip": "10.1.2.3", "net": "10.0.0.0/8"},
            True,
        ),
        ({"tags": "list<string>"}, "'red' in tags", {"tags": ["blue"]}, False),
        ({"until": "timestamp"}, "until > timestamp('2026-01-01T00:00:00Z')", {"until": "2027-01-01T00:00:00Z"}, True),
        ({"wait": "duration"}, "wait < duration('1h')", {"wait": "90m"}, False),
        ({"wait": "string"}, "duration(wait) < duration('1h')", {"wait": "59m59s"}, True),
        ({"all": "list<int>"}, "all.exists(n, n > 1 && type(n) == int)", {"all": [1, 2]}, True),
        ({"one": "bool", "other": "bool"}, "one || other", {"one": True}, True),
        ({"one": "bool", "other": "bool"}, "one || other", {"one": False}, None),
        ({"of": "map<int>"}, "of.size == 3", {"of": {"size": 3}}, True),
        ({"of": "map<any>"}, "of.size == 3 && of.size < 4 && of.size in [3]", {"of": {"size": 3.0}}, True),
    ],
)
def test_caveats(parameters: dict[str, str], expression: str, context: dict[str, Any], expected: bool | None) -> None:
    caveat = Caveat("tested", parameters, expression)
    check_caveat(caveat)
    assert evaluate_caveat(caveat, {}, context).holds is expected


@pytest.mark.parametrize("type_name", ["string", "duration"])
def test_a_text_that_is_no_duration_is_refused_at_once(type_name: str) -> None:
    caveat = Caveat("tested", {"wait": type_name}, "duration(wait) > duration('1h')")
    with pytest.raises(InvalidArgument):
        evaluate_caveat(caveat, {}, {"wait": "a" * 4000 + "!"})


@pytest.mark.parametrize(
    ("parameters", "expression", "reason"),
    [
        ({"one": "int"}, "one ==", "it is no expression of CEL"),
        ({"one": "number"}, "one == 1", "there are the types"),
        ({"one": "list<int>"}, "one.all(a, one.all(b, one.all(c, a == b)))", "more than 2 of all"),
        ({"hour": "int"}, "huor < 18", "'huor', which is not one of its parameters"),
        ({"one": "list<int>"}, "one.all(a, b > 0)", "'b', which is not one of its parameters"),
        ({"name": "string"}, "name.beginsWith('a')", "'beginsWith', which is not a supported function"),
    ],
)
def test_a_caveat_that_cannot_be_used(parameters: dict[str, str], expression: str, reason: str) -> None:
    with pytest.raises(InvalidArgument, match=reason):
        check_caveat(Caveat("tested", parameters, expression))


def test_a_caveat_that_is_neither_true_nor_false_allows_nothing() -> None:
    with pytest.raises(InvalidArgument, match="must be true or false"):
        evaluate_caveat(Caveat("tested", {"name": "string"}, "name"), {}, {"name": "ann"})
