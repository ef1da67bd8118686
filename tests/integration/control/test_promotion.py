"""The merge of a superseded global database revives no access, and loses no key that objects need."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from django.apps import apps as django_apps
from django.db import connection

from anvil_durability.promotion import fence, loading, rejoining
from anvil_durability.promotion.merge_report import ACTION
from anvil_durability.promotion.subjects import NOT_COMPARED, SUBJECTS
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.global_copy import tables
from control.global_copy.transfer import GlobalCopy
from control.models import (
    AdminUser,
    App,
    AuditEntry,
    Bucket,
    BucketAccess,
    BucketPhase,
    Credential,
    DisabledBy,
    EncryptionKey,
    IamPolicy,
    OutboxEntry,
    OutboxKind,
    Region,
    RegionCopy,
    Relation,
    Role,
    Tenant,
)
from control.relations import relationships, schemas
from control.services import import_records, region_removal
from control.services.accounts import admin_users, apps, credentials, encryption_keys, grants, tenants
from control.services.buckets import bucket_documents, buckets
from control.services.iam import groups, identity_policies, managed_policies, roles
from control.services.origin import AuditOrigin
from control.services.tenancy import confinement
from control.services.topology import regions
from dataplane.access.policy.identity import parse_identity_policy, parse_trust_policy
from dataplane.contracts.buckets import DocumentKind
from dataplane.crypto.keys import KeyRing
from dataplane.errors import Conflict
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates
from dataplane.metadata.models import GlobalCopyRow
from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import parse_relationship
from tests.integration.control.conftest import REGION
from tests.integration.control.test_global_copy import copy, settle
from tests.support.identities import allow, document
from tests.support.postgres import Cluster, Databases, django_connected_to, dump_database, restore_database

__all__ = ["copy"]

ORIGIN = AuditOrigin("user:alice")
BY: dict[str, Any] = {"origin": ORIGIN}
RING = KeyRing("k1", {"k1": b"1" * 32})
REGIONAL = RegionalServices(REGION, RegionalBucketStates("regional"))
DENIAL = {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}


@dataclass
class Fork:
    """Django uses the former database until the promotion, and the new one afterwards."""

    former: Databases
    new_url: str
    copy: GlobalCopy

    def promote(self) -> None:
        settle(self.copy)
        urls = {"default": self.new_url, "regional": self.former.regional_url}
        loading.promote(loading.Handover(urls, former_url=self.former.global_url), 0, ORIGIN)

    @contextmanager
    def there(self) -> Iterator[None]:
        with django_connected_to(self.former):
            yield

    def follow_as_third_region(self) -> None:
        """Bring the copy up to date with the former database, which keeps its record of the promoted region's."""
        with self.there():
            promoted = RegionCopy.objects.get()
            promoted.pk = uuid4()
            promoted.save()
            settle(self.copy)

    def rejoin(self) -> dict[str, str]:
        rejoining.look_for_former_databases(REGION)
        return {entry.target: entry.after["outcome"] for entry in AuditEntry.objects.filter(action=ACTION)}


@pytest.fixture
def fork(copy: GlobalCopy, tenant: Tenant, control_databases: Databases, postgres_cluster: Cluster) -> Iterator[Fork]:
    before = deployment.get_deployment_or_none()
    deployment.install(Deployment(lambda: RING, REGIONAL))
    with postgres_cluster.databases() as new:
        yield Fork(control_databases, new.global_url, copy)
    deployment.install(before)


def new_key(tenant: Tenant, name: str) -> Credential:
    return apps.create(tenant, name, key_ring=RING, **BY).credential


def new_bucket(tenant: Tenant, name: str) -> Bucket:
    return buckets.create(name, tenant_id=tenant.pk, region=REGION, object_lock=False, regional=REGIONAL, **BY)


def new_policy(tenant: Tenant, name: str, *statements: dict[str, Any]) -> IamPolicy:
    return managed_policies.create(tenant.pk, name, document(*statements), path="/", description="", tags={}, **BY)


def statements(text: str, parse: Callable[[str], object] = parse_identity_policy) -> list[str]:
    parse(text)
    return sorted(
        f"{each['Effect']} {each['Action']}".replace("['", "").replace("']", "")
        for each in json.loads(text)["Statement"]
    )


def inline_statements(app: App) -> list[str]:
    return sorted(each for policy in app.inline_policies.all() for each in statements(policy.text))


def write_schema(tenant: Tenant, permission: str) -> None:
    relations = "relation reader: user\nrelation banned: user"
    schemas.write(
        tenant, f"definition user {{}}\ndefinition doc {{\n{relations}\npermission read = {permission}\n}}", **BY
    )


def relate(tenant: Tenant, kind: UpdateKind, *texts: str) -> None:
    updates = [RelationshipUpdate(kind, parse_relationship(f"doc:a#{text}")) for text in texts]
    relationships.write(tenant, updates, **BY)


def related() -> list[str]:
    return sorted(f"{row.relation} {row.subject_id}" for row in Relation.objects.all())


def test_every_table_of_a_copy_has_a_rule(control_databases: Databases) -> None:
    with connection.cursor() as cursor:
        copied = {table.name for table in tables.describe(cursor)}
    owned = {model._meta.db_table for model in django_apps.get_app_config("control").get_models()}
    assert copied & owned == {model._meta.db_table for model in (*(each.model for each in SUBJECTS), *NOT_COMPARED)}


def test_an_unchanged_database_brings_only_its_audit_trail_and_takes_no_more_changes(
    fork: Fork, tenant: Tenant
) -> None:
    new_key(tenant, "ann")
    Bucket.objects.filter(pk=new_bucket(tenant, "unfinished").pk).update(state=BucketPhase.CREATING)
    fork.promote()
    assert [entry.bucket.name for entry in OutboxEntry.objects.all()] == ["unfinished"]
    assert not AuditEntry.objects.filter(action="app.create").exists()
    new_key(tenant, "bob")
    assert fork.rejoin() == {}
    assert AuditEntry.objects.filter(action="app.create").count() == 2
    with psycopg.connect(fork.former.global_url) as former, pytest.raises(psycopg.Error, match="superseded"):
        former.execute("UPDATE control_tenant SET enabled = true")


def test_keys_that_either_side_has_revoked_stay_revoked(fork: Fork, tenant: Tenant) -> None:
    names = ["kept", "disabled", "deleted", "reset", "contested", "here", "enabled", "gone"]
    keys = {name: new_key(tenant, name) for name in names}
    credentials.set_enabled(keys["enabled"], enabled=False, **BY)
    grants.grant(keys["kept"].app, action="*", resource="*", **BY)
    other = tenants.create("other", **BY)
    fork.promote()
    credentials.reset_secret(keys["contested"], key_ring=RING, **BY)
    credentials.delete(keys["here"], **BY)
    grants.revoke(keys["kept"].app, action="*", resource="*", **BY)
    grants.grant(keys["kept"].app, action="*", resource="*", **BY)
    with fork.there():
        credentials.set_enabled(keys["disabled"], enabled=False, **BY)
        credentials.set_enabled(keys["enabled"], enabled=True, **BY)
        credentials.delete(keys["deleted"], **BY)
        for name in ("contested", "here", "reset"):
            secret = credentials.reset_secret(keys[name], key_ring=RING, **BY).secret_key
        apps.delete(keys["gone"].app, **BY)
        grants.revoke(keys["kept"].app, action="*", resource="*", **BY)
        tenants.delete(other, **BY)
        new_key(tenant, "new")

    listed = fork.rejoin()
    usable = {key.app.name: key for key in Credential.objects.filter(enabled=True)}
    assert sorted(usable) == ["kept", "reset"]
    assert credentials.has_secret(usable["reset"], secret, key_ring=RING)
    assert not usable["kept"].app.grants.exists()
    assert not Tenant.objects.get(name="other").enabled
    assert (listed["app acme/new"], listed["app acme/gone"]) == ("not_applied", "applied")


def test_a_tenant_keeps_only_the_regions_that_both_sides_allow(fork: Fork, tenant: Tenant) -> None:
    for name in ("asia", "europe"):
        regions.create(name, **BY)
    contested, lifted = tenants.create("contested", **BY), tenants.create("lifted", **BY)
    confinement.set_regions(lifted, ["asia"], **BY)
    fork.promote()
    new_bucket(tenant, "made-meanwhile")
    confinement.set_regions(contested, ["asia", REGION], **BY)
    confinement.set_regions(lifted, None, **BY)
    with fork.there():
        confinement.set_regions(tenant, ["europe"], **BY)
        confinement.set_regions(contested, ["asia", "europe"], **BY)
        confinement.set_regions(lifted, ["europe"], **BY)

    fork.rejoin()
    found = dict(Tenant.objects.values_list("name", "regions"))
    assert found == {"acme": ["europe"], "contested": ["asia"], "lifted": ["europe"]}
    assert "confined to others: acme." in confinement.problem(REGION)


def test_users_lose_what_either_side_has_taken(fork: Fork) -> None:
    names = ["kept", "demoted", "inactive", "password", "contested", "signed-out"]
    users = {
        name: admin_users.create(name, password="the first of them", role=Role.SUPER_ADMIN, **BY) for name in names
    }
    fork.promote()
    admin_users.set_password(users["contested"], password="a password set here", **BY)
    AdminUser.objects.filter(username="signed-out").update(generation=1)
    with fork.there():
        admin_users.update(users["demoted"], role=Role.READ_ONLY_VIEWER, **BY)
        admin_users.update(users["inactive"], is_active=False, **BY)
        for name in ("password", "contested"):
            admin_users.set_password(users[name], password="a password set there", **BY)
        AdminUser.objects.filter(username="signed-out").update(generation=1)

    fork.rejoin()
    found = {user.username: user for user in AdminUser.objects.filter(is_active=True)}
    assert sorted(found) == ["demoted", "kept", "password", "signed-out"]
    assert not found["demoted"].is_superuser and found["password"].check_password("a password set there")
    assert found["signed-out"].generation == 2


def test_policies_allow_only_what_both_sides_allow(fork: Fork, tenant: Tenant) -> None:
    narrowed, contested, attached, grouped, bounded = (new_key(tenant, name).app for name in "abcde")
    get, put, head = allow("s3:GetObject"), allow("s3:PutObject"), allow("s3:ListBucket")
    for app in (narrowed, contested):
        identity_policies.put_inline(app, "own", document(get, put, head), **BY)
    shared = new_policy(tenant, "shared", get, put)
    identity_policies.attach(attached, shared, **BY)
    fork.promote()
    identity_policies.put_inline(contested, "own", document(get, put), **BY)
    managed_policies.add_version(shared, document(put), as_default=True, **BY)
    with fork.there():
        identity_policies.put_inline(narrowed, "own", document(get), **BY)
        identity_policies.put_inline(contested, "own", document(get, head, DENIAL), **BY)
        managed_policies.add_version(shared, document(get), as_default=True, **BY)
        identity_policies.detach(attached, shared, **BY)
        new = new_policy(tenant, "new", put, DENIAL)
        identity_policies.attach(attached, new, **BY)
        identity_policies.attach(group := groups.create(tenant.pk, "suspects", path="/", **BY), new, **BY)
        groups.add(group, grouped, **BY)
        identity_policies.set_boundary(bounded, new, **BY)

    fork.rejoin()
    assert inline_statements(narrowed) == ["Allow s3:GetObject"]
    assert inline_statements(contested) == ["Allow s3:GetObject", "Deny s3:DeleteObject"]
    assert inline_statements(attached) == inline_statements(grouped) == ["Deny s3:DeleteObject"]
    assert not attached.policies.exists() and not App.objects.get(pk=bounded.pk).enabled
    assert statements(managed_policies.text_of(IamPolicy.objects.get(name="shared"))) == ["Deny s3:GetObject"]


def test_a_role_trusts_only_whom_both_sides_trust(fork: Fork, tenant: Tenant) -> None:
    def trusting(*names: str) -> str:
        principals = ({"AWS": f"arn:aws:iam::acme:user/{name}"} for name in names)
        return document(*({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": each} for each in principals))

    settings = {"path": "/", "description": "", "max_session_seconds": 3600, "tags": {}, "boundary": None}
    roles.create(tenant.pk, "reader", trusting("ann", "bob"), accountless=False, **settings, **BY)
    fork.promote()
    tenant.iam_roles.update(trust_policy=trusting("ann"))
    with fork.there():
        tenant.iam_roles.update(trust_policy=trusting("bob"))
    fork.rejoin()
    assert statements(tenant.iam_roles.get().trust_policy, parse_trust_policy) == ["Deny sts:AssumeRole"]


def test_buckets_are_closed_and_only_an_emptied_one_is_deleted(fork: Fork, tenant: Tenant) -> None:
    public, deleted, given_up = (new_bucket(tenant, name) for name in ("public", "deleted", "given-up"))
    policy = document(
        {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::public/*"}
    )
    buckets.set_public_access(public, allowed=True, **BY)
    bucket_documents.put(public, DocumentKind.POLICY, policy, **BY)
    for bucket in (public, given_up):
        bucket_documents.put(bucket, DocumentKind.LIFECYCLE, "<LifecycleConfiguration/>", **BY)
    fork.promote()
    with fork.there():
        buckets.set_public_access(public, allowed=False, **BY)
        for kind in (DocumentKind.POLICY, DocumentKind.LIFECYCLE):
            bucket_documents.put(public, kind, None, **BY)
        buckets.delete(deleted, regional=REGIONAL, **BY)
        Bucket.objects.filter(pk=given_up.pk).delete()

    assert fork.rejoin()["bucket acme/given-up"] == "not_applied"
    found = {bucket.name: (bucket.public_read, bucket.documents.count()) for bucket in Bucket.objects.all()}
    assert found == {"public": (False, 0), "given-up": (False, 1)}


def test_the_deletion_of_another_regions_bucket_is_left_to_that_region(fork: Fork, tenant: Tenant) -> None:
    for name in ("far", "given-up"):
        region = Region.objects.create(name=name)
        Bucket.objects.create(name=name, tenant=tenant, region=region, state=BucketPhase.READY)
    fork.promote()
    with fork.there():
        Bucket.objects.all().delete()
        Region.objects.filter(name="given-up").delete()
    fork.rejoin()
    assert dict(Bucket.objects.values_list("name", "state")) == {"far": "deleting", "given-up": "ready"}
    assert [(entry.bucket.name, entry.kind) for entry in OutboxEntry.objects.all()] == [
        ("far", OutboxKind.RETIRE_BUCKET)
    ]


@pytest.mark.parametrize(
    ("permission", "expected"), [("reader", ["reader bob"]), ("reader - banned", ["banned bob", "reader bob"])]
)
def test_relationships_are_removed_and_exclusions_added(
    fork: Fork, tenant: Tenant, permission: str, expected: list[str]
) -> None:
    write_schema(tenant, permission)
    relate(tenant, UpdateKind.TOUCH, "reader@user:ann", "reader@user:bob", "reader@user:eve")
    fork.promote()
    relate(tenant, UpdateKind.DELETE, "reader@user:eve")
    with fork.there():
        relate(tenant, UpdateKind.DELETE, "reader@user:ann")
        relate(tenant, UpdateKind.TOUCH, "banned@user:bob", "reader@user:eve")
    fork.rejoin()
    assert related() == expected


@pytest.mark.parametrize("is_copy_first", [True, False])
def test_a_third_regions_copy_revives_nothing_that_the_former_database_took_back(
    fork: Fork, tenant: Tenant, is_copy_first: bool
) -> None:
    app, leaked = new_key(tenant, "ann").app, new_key(tenant, "leaked")
    admin_users.create("root", password="a long password", role=Role.SUPER_ADMIN, **BY)
    user = admin_users.create("bob", password="a long password", role=Role.READ_ONLY_VIEWER, **BY)
    narrow, denying = document(allow("s3:GetObject")), new_policy(tenant, "denying", DENIAL)
    identity_policies.put_inline(app, "own", narrow, **BY)
    identity_policies.attach(app, denying, **BY)
    write_schema(tenant, "reader - banned")
    relate(tenant, UpdateKind.TOUCH, "banned@user:eve")
    fork.promote()
    with fork.there():
        credentials.delete(leaked, **BY)
        identity_policies.put_inline(app, "own", document(allow("s3:GetObject"), allow("s3:PutObject")), **BY)
        identity_policies.detach(app, denying, **BY)
        admin_users.update(user, role=Role.SUPER_ADMIN, **BY)
        relate(tenant, UpdateKind.TOUCH, "reader@user:bob")
        relate(tenant, UpdateKind.DELETE, "banned@user:eve")
    fork.follow_as_third_region()
    with fork.there():
        identity_policies.put_inline(app, "own", narrow, **BY)
        identity_policies.attach(app, denying, **BY)
        admin_users.update(user, role=Role.READ_ONLY_VIEWER, **BY)
        relate(tenant, UpdateKind.DELETE, "reader@user:bob")
        relate(tenant, UpdateKind.TOUCH, "banned@user:eve")

    for merge in (rejoining.merge_copy, rejoining.look_for_former_databases)[:: 1 if is_copy_first else -1]:
        merge(REGION)
        assert not Credential.objects.filter(pk=leaked.pk).exists()
    attached = [each for policy in app.policies.all() for each in statements(managed_policies.text_of(policy))]
    assert inline_statements(app) + attached == ["Allow s3:GetObject", "Deny s3:DeleteObject"]
    assert not AdminUser.objects.filter(pk=user.pk, is_active=True, role=Role.SUPER_ADMIN).exists()
    assert related() == ["banned eve"]


def test_rules_give_nothing_to_a_namesake_of_their_tenant_or_app(fork: Fork, tenant: Tenant) -> None:
    def create_both() -> None:
        tenants.create("newcomer", **BY)
        new_key(tenant, "bob")

    bucket, _, _ = new_bucket(tenant, "shared"), tenants.create("partner", **BY), new_key(tenant, "ann")
    known = ["arn:aws:iam::partner:root", "arn:aws:iam::acme:user/ann"]
    principal = {"AWS": [*known, "arn:aws:iam::newcomer:root", "arn:aws:iam::acme:user/bob"]}
    sharing = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shared/*"}
    trusting = {"Effect": "Allow", "Action": "sts:AssumeRole"}
    settings = {"path": "/", "description": "", "max_session_seconds": 3600, "tags": {}, "boundary": None}
    first = {"Principal": {"AWS": known[0]}}
    roles.create(tenant.pk, "reader", document(trusting | first), accountless=False, **settings, **BY)
    bucket_documents.put(bucket, DocumentKind.POLICY, document(sharing | first), **BY)
    bucket_documents.put(bucket, DocumentKind.ACL, "FULL_CONTROL acme,READ_ACP partner", **BY)
    fork.promote()
    create_both()
    with fork.there():
        create_both()
        bucket_documents.put(bucket, DocumentKind.POLICY, document(sharing | {"Principal": principal}), **BY)
        bucket_documents.put(bucket, DocumentKind.ACL, "FULL_CONTROL acme,READ partner,READ newcomer", **BY)
        tenant.iam_roles.update(trust_policy=document(trusting | {"Principal": principal}))

    assert fork.rejoin()["IAM role acme/reader"] == "restricted"
    texts = dict(bucket.documents.values_list("kind", "text"))
    assert texts[DocumentKind.ACL] == "FULL_CONTROL acme,READ partner"
    for text in (texts[DocumentKind.POLICY], tenant.iam_roles.get().trust_policy):
        [statement] = json.loads(text)["Statement"]
        assert [each for each in statement["Principal"]["AWS"] if "(deleted)" not in each] == known


@pytest.mark.parametrize("is_administrator_here", [True, False])
def test_no_file_or_provider_can_undo_what_an_administrator_has_disabled(
    fork: Fork, tenant: Tenant, is_administrator_here: bool
) -> None:
    def disable(*, by_administrator: bool) -> None:
        App.objects.update(enabled=False, disabled_by=DisabledBy.ADMINISTRATOR if by_administrator else DisabledBy.FILE)
        AdminUser.objects.update(is_active=False, suspended=not by_administrator)

    new_key(tenant, "ann")
    admin_users.create("bob", password="a long password", role=Role.READ_ONLY_VIEWER, **BY)
    fork.promote()
    disable(by_administrator=is_administrator_here)
    with fork.there():
        disable(by_administrator=not is_administrator_here)
    fork.rejoin()
    assert (App.objects.get().disabled_by, AdminUser.objects.get().suspended) == (DisabledBy.ADMINISTRATOR, False)


def test_the_encryption_keys_of_both_sides_stay_readable(fork: Fork, tenant: Tenant) -> None:
    def secrets() -> set[tuple[str, str, bytes]]:
        keys = (encryption_keys.find(row.tenant_id, str(row.pk), key_ring=RING) for row in EncryptionKey.objects.all())
        return {
            (key.id, *each) for key in keys if key for each in encryption_keys.plaintext_versions(key, None).items()
        }

    def work() -> set[tuple[str, str, bytes]]:
        encryption_keys.rotate(rotated, key_ring=RING, **BY)
        encryption_keys.create(tenant, "same-name", key_ring=RING, **BY)
        encryption_keys.create(tenants.create("newcomer", **BY), "its-key", key_ring=RING, **BY)
        return secrets()

    rotated, shredded = (encryption_keys.create(tenant, name, key_ring=RING, **BY) for name in ("rotated", "shredded"))
    fork.promote()
    EncryptionKey.objects.filter(pk=shredded.pk).delete()
    ours = work()
    with fork.there():
        theirs = {each for each in work() if each[0] != str(shredded.pk)}
    fork.rejoin()
    assert secrets() == ours | theirs and len(ours | theirs) == 7
    assert not EncryptionKey.objects.filter(enabled=False).exists()


def test_a_deleted_tenant_and_its_key_come_back_only_for_a_region_that_was_given_up(fork: Fork) -> None:
    lost, (left, waiting) = (
        Region.objects.create(name="lost"),
        (tenants.create(name, **BY) for name in ("left", "waiting")),
    )
    for each in (left, waiting):
        encryption_keys.create(each, "key", key_ring=RING, **BY)
    emptied = new_bucket(left, "emptied")
    Bucket.objects.create(name="given-up", tenant=waiting, region=lost, state=BucketPhase.READY)
    fork.promote()
    buckets.delete(emptied, regional=REGIONAL, **BY)
    lost.buckets.all().delete()
    lost.delete()
    for each in (left, waiting):
        tenants.delete(each, **BY)
    fork.rejoin()
    assert not Tenant.objects.filter(pk=left.pk).exists()
    assert list(EncryptionKey.objects.values_list("tenant_id", "enabled")) == [(waiting.pk, False)]


def test_a_promotion_is_repeated_only_with_the_same_copy(fork: Fork, tenant: Tenant) -> None:
    urls = {"default": fork.new_url, "regional": fork.former.regional_url}
    handover = loading.Handover(urls, former_url=fork.former.global_url)
    fork.promote()
    first = loading.promote(handover, 0, ORIGIN)
    with fork.there():
        new_key(tenant, "later")
        settle(fork.copy)
    with pytest.raises(Conflict, match="older copy"):
        loading.promote(handover, 0, ORIGIN)
    settle(fork.copy)  # The region's nodes have been started with the new database.
    assert loading.promote(handover, 0, ORIGIN) == first


def test_a_restored_database_neither_deletes_nor_sets_old_secrets(fork: Fork, tenant: Tenant) -> None:
    reset, disabled = new_key(tenant, "reset"), new_key(tenant, "disabled")
    older = dump_database(fork.former.global_url)
    secret = credentials.reset_secret(reset, key_ring=RING, **BY).secret_key
    new_key(tenant, "later")
    fork.promote()
    restore_database(fork.former.global_url, older)
    with fork.there():
        credentials.set_enabled(disabled, enabled=False, **BY)
    fork.rejoin()
    usable = {key.app.name: key for key in Credential.objects.filter(enabled=True)}
    assert sorted(usable) == ["later", "reset"] and credentials.has_secret(usable["reset"], secret, key_ring=RING)


def test_a_restored_database_lists_what_it_may_have_revoked(
    fork: Fork, tenant: Tenant, caplog: pytest.LogCaptureFixture
) -> None:
    leaked = new_key(tenant, "leaked")
    identity_policies.put_inline(leaked.app, "own", document(allow("s3:*")), **BY)
    fork.promote()
    new_key(tenant, "later")
    with fork.there():
        RegionCopy.objects.all().delete()
        credentials.delete(leaked, **BY)
        identity_policies.put_inline(leaked.app, "own", document(allow("s3:GetObject")), **BY)
    fork.rejoin()
    listed = AuditEntry.objects.filter(action=ACTION).exclude(target__startswith="revoked secret")
    assert {entry.target: entry.after for entry in listed} == {
        f"credential leaked/{leaked.access_key}": {"outcome": "not_applied", "change": "missing"},
        "IAM inline policy leaked/own": {"outcome": "not_applied", "change": "changed", "columns": ["text"]},
    }
    assert "Repeat its other revocations" in caplog.text


def test_a_home_that_has_given_the_promoted_region_up_brings_its_revocations(fork: Fork, tenant: Tenant) -> None:
    leaked, bucket = new_key(tenant, "leaked"), new_bucket(tenant, "kept")
    identity_policies.put_inline(leaked.app, "own", document(allow("s3:*")), **BY)
    bucket_documents.put(bucket, DocumentKind.LIFECYCLE, "<LifecycleConfiguration/>", **BY)
    BucketAccess.objects.create(bucket=bucket, app=leaked.app, level="read")
    Region.objects.create(name="home")
    fork.promote()
    here = deployment.get_deployment()
    with fork.there():
        deployment.install(replace(here, regional=replace(REGIONAL, region="home")))
        region_removal.give_up(Region.objects.get(name=REGION), **BY)
        deployment.install(here)
        credentials.delete(leaked, **BY)
        identity_policies.put_inline(leaked.app, "own", document(allow("s3:GetObject")), **BY)
    fork.rejoin()
    assert not Credential.objects.exists() and inline_statements(leaked.app) == ["Allow s3:GetObject"]
    kept = Bucket.objects.get()
    assert (kept.state, kept.documents.count(), BucketAccess.objects.count()) == (BucketPhase.READY, 1, 1)


def test_the_journals_of_imports_keep_what_either_side_has_recorded(fork: Fork, tenant: Tenant) -> None:
    def journal(source: str) -> dict[str, str]:
        return dict(import_records.read_entries(tenant, source, "photos", ""))

    earlier = dict.fromkeys(("kept", "here", "there"), "old")
    import_records.write_entries(tenant, "minio", "photos", earlier)
    fork.promote()
    assert journal("minio") == earlier
    import_records.write_entries(tenant, "minio", "photos", {"here": "ours"})
    with fork.there():
        import_records.write_entries(tenant, "minio", "photos", {"there": "theirs", "new": "theirs"})
        import_records.write_entries(tenant, "other", "photos", {"new": "theirs"})
    fork.rejoin()
    assert journal("minio") == {"kept": "old", "here": "ours", "there": "theirs", "new": "theirs"}
    assert journal("other") == {"new": "theirs"}
    import_records.write_entries(tenant, "minio", "photos", dict.fromkeys(journal("minio"), ""))
    assert import_records.records_of(tenant).get(source="minio").size_bytes == 0


def test_the_second_promotion_to_reach_the_former_database_yields(fork: Fork) -> None:
    fork.promote()
    with fence.connect(fork.former.global_url) as former:
        fence.install(former, {"promotion": 5, "region": "asia"})
    with pytest.raises(Conflict, match="'asia' has been promoted too"):
        fork.rejoin()
    with psycopg.connect(fork.new_url) as loser, pytest.raises(psycopg.Error, match="superseded"):
        loser.execute("DELETE FROM control_grant")


def test_unfit_copies_and_databases_are_refused(fork: Fork) -> None:
    urls = {"default": fork.former.global_url, "regional": fork.former.regional_url}
    with pytest.raises(Conflict, match="already in use"):
        loading.promote(loading.Handover(urls), 0, ORIGIN)
    GlobalCopyRow.objects.update(migrations=GlobalCopyRow.objects.get().migrations + " 9999_later")
    with pytest.raises(Conflict, match="a later version"):
        loading.require_copy()
    fork.copy.withdraw()
    with pytest.raises(Conflict, match="no complete copy"):
        loading.require_copy()
