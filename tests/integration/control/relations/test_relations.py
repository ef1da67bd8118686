"""Relationships in the global database: their commands, and answers that agree with an evaluation over everything."""

from __future__ import annotations

import io
import json
import random
from typing import Any

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import connection

from control.models import AuditEntry, Tenant
from control.relations import checks, relation_rows, relationships, schemas
from control.services.origin import AuditOrigin
from dataplane.errors import InvalidArgument, OverLimit, PreconditionFailed, RelationshipExists
from dataplane.relations.api_types import (
    MAX_UPDATES,
    CheckRequest,
    NotDefined,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
    SchemaInUse,
    UpdateKind,
)
from dataplane.relations.evaluate import PermissionChecker, PermissionResult, RelationshipSet
from dataplane.relations.relationship import ObjectRef, Relationship, Subject, parse_relationship
from dataplane.relations.schema_parser import parse_schema

SCHEMA = """
use expiration
definition user {}
definition group { relation member: user | group#member }
definition folder {
    relation parent: folder
    relation reader: user | user:* | group#member | user with expiration
    relation banned: user | group#member
    permission view = reader + parent->view - banned
}
"""
COMPUTED = SCHEMA.replace("relation banned: user | group#member", "relation banned: user | group#active").replace(
    "relation member: user | group#member",
    "relation left: user relation member: user | group#active permission active = member - left",
)


@pytest.fixture
def acme(tenant: Tenant, origin: AuditOrigin) -> Tenant:
    schemas.write(tenant, SCHEMA, origin=origin)
    return tenant


def write(
    tenant: Tenant, change: UpdateKind, *texts: str, conditions: tuple[RelationshipPrecondition, ...] = ()
) -> None:
    updates = [RelationshipUpdate(change, parse_relationship(text)) for text in texts]
    relationships.write(tenant, updates, conditions, origin=AuditOrigin("app:acme/editor"))


def allowed(tenant: Tenant, text: str) -> bool | None:
    asked = parse_relationship(text)
    return checks.check(tenant.pk, CheckRequest(asked.resource, asked.relation, asked.subject)).holds


def run(verb: str, *arguments: str) -> Any:
    output = io.StringIO()
    try:
        call_command(f"relation_{verb}", "--tenant-name", "acme", *arguments, "--format", "json", stdout=output)
    except SystemExit as ended:
        assert ended.code == 1
    return json.loads(output.getvalue())


def test_commands(tenant: Tenant, tmp_path: Any) -> None:
    file = tmp_path / "schema.zed"
    file.write_bytes(b"\xef\xbb\xbf" + SCHEMA.replace("\n", "\r\n").encode())
    assert run("schema", str(file))["definitions"] == ["folder", "group", "user"]
    assert "permission view" in run("schema")["schema"]
    run("add", "folder:in#reader@group:ops#member", "group:ops#member@user:ann", "folder:in/new#parent@folder:in")
    assert run("check", "folder:in/new#view@user:ann") == {"allowed": "yes", "missing_context": []}
    assert run("check", "folder:in/new#view@user:bob")["allowed"] == "no"
    assert [row["subject"] for row in run("subjects", "folder:in/new#view", "--type", "user")] == ["user:ann"]
    assert [row["object"] for row in run("objects", "folder#view", "--subject", "user:ann")] == [
        "folder:in",
        "folder:in/new",
    ]
    assert [row["relation"] for row in run("list", "--object", "folder:in")] == ["reader"]
    run("remove", "group:ops#member@user:ann")
    assert run("check", "folder:in/new#view@user:ann")["allowed"] == "no"
    with pytest.raises(CommandError, match="the relation takes user"):
        run("add", "folder:in#reader@group:ops")
    actions = AuditEntry.objects.filter(tenant="acme").order_by("pk").values_list("action", flat=True)
    assert list(actions)[1:] == ["relation_schema.write", "relations.write", "relations.write"]


def test_changes_are_made_whole_or_not_at_all(acme: Tenant) -> None:
    write(acme, UpdateKind.CREATE, "folder:a#reader@user:ann")
    with pytest.raises(RelationshipExists):
        write(acme, UpdateKind.CREATE, "folder:b#reader@user:ann", "folder:a#reader@user:ann")
    assert allowed(acme, "folder:b#view@user:ann") is False
    banned = RelationshipFilter(object_type="folder", object_id="a", relation="banned")
    with pytest.raises(PreconditionFailed):
        write(
            acme,
            UpdateKind.TOUCH,
            "folder:b#reader@user:ann",
            conditions=(RelationshipPrecondition(banned, exists=True),),
        )
    write(
        acme, UpdateKind.TOUCH, "folder:b#reader@user:ann", conditions=(RelationshipPrecondition(banned, exists=False),)
    )
    assert allowed(acme, "folder:b#view@user:ann") is True


def test_an_expired_relationship_is_none(acme: Tenant, origin: AuditOrigin) -> None:
    expired = "folder:a#reader@user:ann[expiration:2020-01-01T00:00:00Z]"
    write(acme, UpdateKind.CREATE, expired)
    assert allowed(acme, "folder:a#view@user:ann") is False
    assert relationships.read(acme.pk, RelationshipFilter(), limit=9) == []
    schemas.write(acme, SCHEMA.replace(" | user with expiration", ""), origin=origin)
    schemas.write(acme, SCHEMA, origin=origin)
    write(acme, UpdateKind.CREATE, expired)
    write(acme, UpdateKind.CREATE, expired.replace("2020", "2999"))
    assert allowed(acme, "folder:a#view@user:ann") is True


def test_checks_are_planned_for_what_was_loaded(acme: Tenant) -> None:
    for part in range(5):
        write(acme, UpdateKind.CREATE, *(f"folder:f{part}-{number}#reader@user:ann" for number in range(MAX_UPDATES)))
    with connection.cursor() as cursor:
        cursor.execute("SELECT reltuples FROM pg_class WHERE relname = 'control_relation'")
        assert cursor.fetchone()[0] >= MAX_UPDATES


def test_deleting_by_parts(acme: Tenant, origin: AuditOrigin) -> None:
    write(acme, UpdateKind.TOUCH, *(f"folder:f{n}#reader@user:ann" for n in range(5)), "folder:f0#reader@user:bob")
    to_ann = RelationshipFilter(subject_type="user", subject_id="ann")
    with pytest.raises(OverLimit):
        relationships.delete(acme, to_ann, limit=3, origin=origin)
    assert relationships.delete(acme, to_ann, limit=3, partly=True, origin=origin) == (3, False)
    assert relationships.delete(acme, to_ann, limit=3, origin=origin) == (2, True)
    assert [str(each) for each in relationships.read(acme.pk, RelationshipFilter(), limit=9)] == [
        "folder:f0#reader@user:bob"
    ]


def test_a_schema_keeps_a_place_for_every_relationship(acme: Tenant, origin: AuditOrigin) -> None:
    write(acme, UpdateKind.TOUCH, "folder:a#banned@user:ann")
    narrower = SCHEMA.replace("relation banned: user | group#member", "relation banned: group#member")
    with pytest.raises(SchemaInUse, match="folder#banned@user"):
        schemas.write(acme, narrower, origin=origin)
    write(acme, UpdateKind.DELETE, "folder:a#banned@user:ann")
    schemas.write(acme, narrower, origin=origin)


def test_another_process_changed_the_schema(acme: Tenant, origin: AuditOrigin) -> None:
    write(acme, UpdateKind.TOUCH, "folder:a#reader@user:ann")
    assert allowed(acme, "folder:a#view@user:ann") is True
    known = schemas.cached(acme.pk)
    schemas.write(acme, SCHEMA.replace("permission view", "permission look = nil permission view"), origin=origin)
    schemas._cache.put(acme.pk, known)  # as that process still knows it
    assert allowed(acme, "folder:a#view@user:ann") is True
    assert allowed(acme, "folder:a#look@user:ann") is False


def test_a_process_that_asked_too_early_learns_of_the_schema(tenant: Tenant, origin: AuditOrigin) -> None:
    with pytest.raises(NotDefined):
        allowed(tenant, "folder:a#view@user:ann")
    known = schemas.cached(tenant.pk)
    schemas.write(tenant, SCHEMA, origin=origin)
    schemas._cache.put(tenant.pk, known)  # as that process still knows it
    assert allowed(tenant, "folder:a#view@user:ann") is False


def test_tenants_know_nothing_of_each_other(acme: Tenant, origin: AuditOrigin) -> None:
    from control.services.accounts import tenants

    other = tenants.create("other", origin=origin)
    write(acme, UpdateKind.TOUCH, "folder:a#reader@user:ann")
    with pytest.raises(NotDefined):
        allowed(other, "folder:a#view@user:ann")
    schemas.write(other, SCHEMA, origin=origin)
    assert allowed(other, "folder:a#view@user:ann") is False
    assert relationships.read(other.pk, RelationshipFilter(), limit=9) == []
    tenants.delete(other, origin=origin)
    assert allowed(acme, "folder:a#view@user:ann") is True


@pytest.mark.parametrize("text", [SCHEMA, COMPUTED], ids=["sets", "computed sets"])
def test_random_relationships_give_what_an_evaluation_over_all_of_them_gives(
    text: str, tenant: Tenant, origin: AuditOrigin
) -> None:
    """The database brings a few relationships for each question: they must be those that matter."""
    chance = random.Random(11)
    schemas.write(tenant, text, origin=origin)
    schema = parse_schema(text)
    for _ in range(6):
        relationships.delete(tenant, RelationshipFilter(), origin=origin)
        facts = {str(each): each for each in (_random(schema, chance) for _ in range(40))}
        relation_rows.touch(tenant.pk, list(facts.values()))
        known = RelationshipSet(facts.values(), complete=True)
        for person in ("ann", "bob", "eve"):
            subject = Subject("user", person)
            things = [ObjectRef("folder", f"f{n}") for n in range(5)]
            expected = {thing: _over_all(schema, known, subject, thing) for thing in things}
            found = checks.check_objects(tenant.pk, subject, things, "view", {})
            assert dict(zip(things, found, strict=True)) == expected
            listed = dict(checks.lookup_resources(tenant.pk, "folder", CheckRequest(things[0], "view", subject)))
            assert listed == {thing.id: answer for thing, answer in expected.items() if answer.holds}
            for thing in things:
                found_subjects = checks.lookup_subjects(tenant.pk, CheckRequest(thing, "view", Subject("user", "")))
                everyone = [each for each in found_subjects if each.id == "*"]
                is_in = person in {each.id for each in found_subjects} or (
                    bool(everyone) and person not in everyone[0].excluded
                )
                assert is_in is expected[thing].holds, f"{thing} {person}"


def _over_all(schema: Any, known: RelationshipSet, subject: Subject, thing: ObjectRef) -> PermissionResult:
    return PermissionChecker(schema, known, subject, lambda _: PermissionResult(True)).holds(thing, "view")


def _random(schema: Any, chance: random.Random) -> Relationship:
    """One that the schema has a place for, between few enough objects that most questions have a long way to go."""
    places = [
        (definition.name, relation, allowed)
        for definition in schema.definitions.values()
        for relation, subjects in definition.relations.items()
        for allowed in subjects
        if not allowed.expires
    ]
    type_name, relation, allowed = chance.choice(places)
    ids = {"user": ["ann", "bob", "eve"], "group": ["g0", "g1", "g2", "g3"], "folder": [f"f{n}" for n in range(5)]}
    subject_id = "*" if allowed.everyone else chance.choice(ids[allowed.type])
    return Relationship(
        ObjectRef(type_name, chance.choice(ids[type_name])),
        relation,
        Subject(allowed.type, subject_id, allowed.relation),
    )


def test_caveats_and_their_values_are_checked_before_they_are_stored(tenant: Tenant, origin: AuditOrigin) -> None:
    text = "caveat early(hour int) {{ {} }} definition user {{}} definition door {{ relation key: user with early }}"
    for expression in ("hour <", "huor < 9"):
        with pytest.raises(InvalidArgument, match="caveat"):
            schemas.write(tenant, text.format(expression), origin=origin)
    assert schemas.read(tenant.pk) == ""
    schemas.write(tenant, text.format("hour < 9"), origin=origin)
    wrong = parse_relationship('door:front#key@user:ann[early:{"hour":"eight"}]')
    with pytest.raises(InvalidArgument, match="must be of type int"):
        relationships.write(tenant, [RelationshipUpdate(UpdateKind.TOUCH, wrong)], origin=origin)
