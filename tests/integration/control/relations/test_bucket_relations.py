"""Buckets that relationships open: the switch, what is asked of the database, and what `policy explain` says."""

from __future__ import annotations

import io
import json
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.test.utils import CaptureQueriesContext

from control.deployment import RegionalServices
from control.directory.lookups import load_bucket
from control.models import App, Bucket, Region, Tenant
from control.relations import checks, relationships, schemas
from control.services.accounts.credentials import IssuedCredential
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import OverLimit
from dataplane.relations.api_types import CheckRequest, RelationshipFilter, RelationshipUpdate, UpdateKind
from dataplane.relations.bucket_schema import refs_for_key
from dataplane.relations.relationship import ObjectRef, Subject, parse_relationship
from dataplane.relations.tree import ExpansionTree, Leaf, SetOperation

OTHERS = "definition user {} definition folder { relation reader: user permission view = reader }"
"""A schema that speaks of other folders."""
ANN = Subject("user", "ann")


def run(command: str, *arguments: str) -> Any:
    output, said = io.StringIO(), io.StringIO()
    call_command(command, *arguments, "--format", "json", stdout=output, stderr=said)
    return json.loads(output.getvalue()), said.getvalue()


def add(tenant: Tenant, *texts: str) -> None:
    updates = [RelationshipUpdate(UpdateKind.TOUCH, parse_relationship(text)) for text in texts]
    relationships.write(tenant, updates, origin=AuditOrigin("test"))


@pytest.fixture
def photos(tenant: Tenant, region: Region, regional: RegionalServices, origin: AuditOrigin) -> Bucket:
    return buckets.create(
        "photos", tenant_id=tenant.pk, region=region.name, object_lock=False, origin=origin, regional=regional
    )


def switched_on(name: str) -> bool:
    record = load_bucket(name)
    assert record is not None
    return DocumentKind.RELATIONS in record.documents


def test_the_switch_brings_a_schema_where_there_is_none(photos: Bucket, tenant: Tenant, origin: AuditOrigin) -> None:
    assert run("buckets_show", "--bucket", "photos")[0]["relations"] is False
    shown, said = run("buckets_set_relations", "--bucket", "photos", "--allow", "true")
    assert (shown["relations"], said, switched_on("photos")) == (True, "", True)
    add(tenant, "folder:photos/2026#reader@user:ann")
    run("buckets_set_relations", "--bucket", "photos", "--allow", "false")
    assert not switched_on("photos")

    relationships.delete(tenant, RelationshipFilter(), origin=origin)
    schemas.write(tenant, OTHERS, origin=origin)
    said = run("buckets_set_relations", "--bucket", "photos", "--allow", "true")[1]
    assert "anvil relation schema --tenant-name acme --for-buckets" in said
    assert schemas.read(tenant.pk) == OTHERS
    shown = run("relation_schema", "--tenant-name", "acme", "--for-buckets")[0]
    schemas.write(tenant, shown["schema"], origin=origin)


def test_one_statement_says_what_somebody_may_do(photos: Bucket, tenant: Tenant) -> None:
    from django.db import connection

    run("buckets_set_relations", "--bucket", "photos", "--allow")
    add(tenant, "folder:photos/2026#reader@group:family#member", "group:family#member@user:ann")
    things = refs_for_key("photos", "2026/trips/sea.jpg")
    assert list(map(str, things)) == [
        "bucket:photos",
        "folder:photos/2026",
        "folder:photos/2026/trips",
        "object:photos/2026/trips/sea=2Ejpg",
    ]
    schemas.reload(tenant.pk)
    with CaptureQueriesContext(connection) as statements:
        held = checks.held_permissions(tenant.pk, ANN, things, ["read", "write", "fly"])
    assert held == [frozenset(), {"read"}, frozenset(), frozenset()]
    assert len(statements) == 1
    assert checks.held_permissions(tenant.pk, Subject("robot", "r2"), things, ["read"]) == [frozenset()] * 4


def test_what_somebody_may_list(photos: Bucket, tenant: Tenant) -> None:
    run("buckets_set_relations", "--bucket", "photos", "--allow")
    folders = ("photos/2025", "photos/2026", "photos/2026/a", "photos-old/2026", "photos2/2026", "a/b")
    add(tenant, *(f"folder:{each}#reader@user:ann" for each in folders), "object:photos/2026/x#writer@user:ann")

    def found(prefix: str, limit: int = 9) -> list[str]:
        types = ("folder", "object")
        return list(
            map(str, checks.permitted_objects(tenant.pk, ANN, "list", types=types, id_prefix=prefix, limit=limit))
        )

    assert found("photos/") == [
        "folder:photos/2025",
        "folder:photos/2026",
        "folder:photos/2026/a",
        "object:photos/2026/x",
    ]
    assert found("photos/2026/") == ["folder:photos/2026/a", "object:photos/2026/x"]
    assert len(found("")) == 7
    with pytest.raises(OverLimit):
        found("photos/", limit=3)


def test_the_explanation_names_the_relationship(photos: Bucket, issued: IssuedCredential, app: App) -> None:
    run("buckets_set_relations", "--bucket", "photos", "--allow")
    add(app.tenant, "folder:photos/2026#reader@user:uploader")
    asked = ("--client-id", issued.access_key, "--action", "s3:GetObject", "--resource")
    assert run("policies_explain", *asked, "photos/2026/a.jpg")[0] == {
        "allowed": True,
        "reason": "a relationship allows it",
        "who_speaks_of_it": ["Allow: relationship, folder:photos/2026#read@user:uploader"],
    }
    assert not run("policies_explain", *asked, "photos/2025/a.jpg")[0]["allowed"]
    listing = run(
        "policies_explain", "--client-id", issued.access_key, "--action", "s3:ListBucket", "--resource", "photos"
    )[0]
    assert (listing["allowed"], "shows only" in listing["note"]) == (True, True)


def leaves(tree: ExpansionTree) -> set[str]:
    return set(map(str, tree.subjects)) if isinstance(tree, Leaf) else set().union(*map(leaves, tree.children))


def test_objects_and_folders_inherit_only_in_buckets_that_are_switched_on(photos: Bucket, tenant: Tenant) -> None:
    run("buckets_set_relations", "--bucket", "photos", "--allow")
    add(tenant, "folder:photos/2026#reader@user:ann", "bucket:photos#writer@user:bob")
    add(tenant, "folder:elsewhere/2026#reader@user:ann", "object:photos/2026/trips/a=2Etxt#reader@user:eve")
    picture = ObjectRef("object", "photos/2026/trips/a=2Etxt")

    def holds(text: str, name: str = "read") -> bool | None:
        return checks.check(tenant.pk, CheckRequest(ObjectRef(*text.split(":")), name, ANN)).holds

    assert holds(str(picture))
    assert holds("folder:photos/2026/trips", "list")
    assert not holds(str(picture), "write")
    assert not holds(str(picture), "reader"), "a relation is not inherited"
    for outside in ("object:photos/2026", "object:photos/20261/a", "bucket:photos", "object:elsewhere/2026/a"):
        assert not holds(outside), outside
    assert not holds("object:pho=00tos/2026/a")
    assert [each.id for each in checks.lookup_subjects(tenant.pk, CheckRequest(picture, "read", ANN))] == [
        "ann",
        "bob",
        "eve",
    ]
    assert leaves(checks.expand_permission(tenant.pk, picture, "read")) == {"user:ann", "user:bob", "user:eve"}

    run("buckets_set_relations", "--bucket", "photos", "--allow", "false")
    assert not holds(str(picture))


def test_the_manual_works_in_the_order_of_its_examples(
    photos: Bucket, tenant: Tenant, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    page = (Path(__file__).parents[4] / "docs/extensions/relations.md").read_text()
    monkeypatch.chdir(tmp_path)
    Path("schema.zed").write_text(page.partition("<<'END'\n")[2].partition("    END\n")[0])
    commands = re.findall(r"^    anvil (?:admin )?(.*)$", page, re.MULTILINE)
    for group, verb, *arguments in map(shlex.split, commands):
        given = [tenant.name if each == "default" else each for each in arguments]
        assert run(f"{group}_{verb}".replace("-", "_"), *given)[1] == ""  # A check that fails exits with 1.
    assert sum(command.startswith("relation check") for command in commands) == 2
    assert any(checks.held_permissions(tenant.pk, ANN, refs_for_key("photos", "2026/cat.jpg"), ["read"]))


def test_an_exclusion_stops_what_is_inherited(photos: Bucket, tenant: Tenant, origin: AuditOrigin) -> None:
    rules = """{
        relation reader: user relation writer: user relation banned: user relation frozen: user
        permission write = writer - frozen permission read = reader + write - banned permission list = read
    }"""
    schemas.write(tenant, f"definition user {{}} definition folder {rules} definition object {rules}", origin=origin)
    run("buckets_set_relations", "--bucket", "photos", "--allow", "true")
    add(
        tenant,
        "folder:photos/a#reader@user:ann",
        "folder:photos/a#reader@user:bob",
        "folder:photos/a/b#banned@user:ann",
    )
    add(tenant, "folder:photos/a/b/c#reader@user:ann", "object:photos/a/x#banned@user:ann")
    add(tenant, "folder:photos/a/frozen#frozen@user:ann")

    for key, is_allowed in {"a/k": True, "a/x": False, "a/b/k": False, "a/b/c/k": True, "a/frozen/k": True}.items():
        for name in ("read", "list"):
            question = CheckRequest(ObjectRef("object", f"photos/{key}"), name, ANN)
            assert checks.check(tenant.pk, question).holds == is_allowed, key
            readers = [each.id for each in checks.lookup_subjects(tenant.pk, question)]
            assert readers == (["ann", "bob"] if is_allowed else ["bob"]), key

    def members(tree: ExpansionTree) -> set[str]:
        if isinstance(tree, Leaf):
            return {each.id for each in tree.subjects}
        first, *others = map(members, tree.children)
        return first.difference(*others) if tree.operation is SetOperation.EXCLUSION else first.union(*others)

    assert members(checks.expand_permission(tenant.pk, ObjectRef("object", "photos/a/b/k"), "read")) == {"bob"}
