"""The schema language: what binds how, and what is said of a mistake."""

from __future__ import annotations

import pytest

from dataplane.errors import InvalidArgument
from dataplane.relations.relationship import parse_relationship
from dataplane.relations.schema import (
    AllowedSubject,
    Arrow,
    Exclusion,
    Expression,
    Intersection,
    Nil,
    RelationRef,
    Union,
)
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_relationship, check_schema

DOCUMENTS = """
use expiration

/** People */
definition user {}

definition group {
    relation member: user | group#member
}

caveat office_hours(hour int) { hour >= 8 && hour < 18 }

definition document {
    relation parent: document
    relation reader: user | user:* | group#member | user with office_hours | user with expiration
    relation banned: user  // by name
    permission view = reader + parent->view - banned
}
"""


def expression(text: str) -> Expression:
    schema = parse_schema(f"definition thing {{ permission all_of_it = {text} }}")
    return schema.definitions["thing"].permissions["all_of_it"]


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("one", RelationRef("one")),
        ("nil", Nil()),
        ("one + two & three", Intersection((Union((RelationRef("one"), RelationRef("two"))), RelationRef("three")))),
        ("one - two + three", Exclusion(RelationRef("one"), Union((RelationRef("two"), RelationRef("three"))))),
        ("one & two - three", Exclusion(Intersection((RelationRef("one"), RelationRef("two"))), RelationRef("three"))),
        ("one - two - three", Exclusion(Exclusion(RelationRef("one"), RelationRef("two")), RelationRef("three"))),
        ("one - (two - three)", Exclusion(RelationRef("one"), Exclusion(RelationRef("two"), RelationRef("three")))),
        ("parent->view", Arrow("parent", "view")),
        ("parent.any(view)", Arrow("parent", "view")),
        ("parent.all(view)", Arrow("parent", "view", every=True)),
    ],
)
def test_what_binds_how(text: str, meaning: Expression) -> None:
    assert expression(text) == meaning


def test_a_whole_schema() -> None:
    schema = parse_schema("\ufeff" + DOCUMENTS.replace("\n", "\r\n"))  # as Windows saves it
    check_schema(schema)
    assert list(schema.definitions) == ["user", "group", "document"]
    assert schema.caveats["office_hours"].expression == "hour >= 8 && hour < 18"
    assert schema.definitions["document"].relations["reader"] == (
        AllowedSubject("user"),
        AllowedSubject("user", everyone=True),
        AllowedSubject("group", "member"),
        AllowedSubject("user", caveat="office_hours"),
        AllowedSubject("user", expires=True),
    )
    assert schema.arrows == {("document", "parent")}
    assert schema.subject_sets == {("group", "member")}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("definition user {", "line 1, column 18: expected 'relation', 'permission' or '}'"),
        ("definition user {}\n\ndefinition user {}", "line 3, column 18: 'user' is defined twice"),
        ("definition doc { permission view = owner }", "'doc' has no relation or permission 'owner'"),
        ("definition doc { relation owner: person }", "the type 'person' is not defined"),
        ("definition doc { relation owner: doc permission view = owner->edit }", "none of the types of 'owner'"),
        ("definition doc { relation owner: doc:* permission view = owner->view }", "takes everyone of a type"),
        ("definition doc { relation owner: doc with late }", "the caveat 'late' is not defined"),
        ("definition doc { permission view = " + "(" * 60 + "view", "more than 50 parentheses"),
        ("definition doc { permission view = parent->owner->view }", "an arrow after an arrow"),
        ("use time_travel", "the feature 'time_travel' is not served"),
        ('import "other.zed"', "compile the schema to one file first"),
        ("definition Doc {}", "lower-case"),
        ("definition user {}\n// a\0b", "line 2, column 5: this character is no text"),
        ("// \ud800", "line 1, column 4: this character is no text"),
        ("x" * 300_000, "at most 262144 bytes"),
    ],
)
def test_a_mistake_is_named(text: str, reason: str) -> None:
    with pytest.raises(InvalidArgument) as refused:
        check_schema(parse_schema(text))
    assert reason in str(refused.value)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("document:plan#reader@user:ann", None),
        ("document:plan#reader@user:*", None),
        ("document:plan#reader@group:ops#member", None),
        ('document:plan#reader@user:ann[office_hours:{"hour":9}]', None),
        ("document:plan#reader@user:ann[expiration:2030-01-31T12:00:00Z]", None),
        ("document:plan#reader@group:ops", "the relation takes user | user:* | group#member"),
        ("document:plan#view@user:ann", "it is a permission"),
        ("document:plan#owner@user:ann", "the schema defines none of that name"),
        ("folder:plan#reader@user:ann", "the schema does not define it"),
        ("document:plan#banned@user:*", "the relation takes user"),
        ('document:plan#reader@user:ann[office_hours:{"day":9}]', "has no parameter of that name"),
        ("document:plan#reader@user:ann[expiration:tomorrow]", "write it like 2030"),
        ("document:plan#reader@user:ann[expiration:9999-12-31T23:00:00-05:00]", "write it like 2030"),
        ("document:plan reader user:ann", "a relationship is written"),
        ("document:pl%C3%A4n#reader@user:ann", "use up to 1024 letters, digits"),
    ],
)
def test_a_relationship_fits_the_schema_or_is_told_why_not(text: str, reason: str | None) -> None:
    schema = parse_schema(DOCUMENTS)
    if reason is None:
        relationship = parse_relationship(text)
        check_relationship(schema, relationship)
        assert parse_relationship(str(relationship)) == relationship
    else:
        with pytest.raises(InvalidArgument) as refused:
            check_relationship(schema, parse_relationship(text))
        assert reason in str(refused.value)


def test_a_long_chain_of_exclusions_is_accepted() -> None:
    relations = "relation viewer: user relation banned: user"
    schema = parse_schema(f"definition user {{ {relations} permission view = viewer{' - banned' * 5000} }}")
    check_schema(schema)
    expected = Exclusion(RelationRef("viewer"), Union((RelationRef("banned"),) * 5000))
    assert schema.definitions["user"].permissions["view"] == expected
