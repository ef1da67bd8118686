"""What an ACL says, and what it counts for beside grants and policies."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from dataplane.access.acl import (
    Acl,
    AclGrant,
    Group,
    Permission,
    Reach,
    canned,
    is_public,
    object_permission,
    private,
    reach,
    read_acl,
    write_acl,
)
from dataplane.access.decide import ObjectAccess, Reason, Ruling, decide, decide_object
from dataplane.access.policy.conditions import Effect
from dataplane.contracts.values import BucketRecord, Grant, Principal

BUCKET = BucketRecord(1, "photos", 1, "acme", "us-east-1", datetime(2026, 1, 1, tzinfo=UTC))
OWNER = Principal(1, "acme", 1, "app", "A", (Grant("*", "*"),))
OTHER = Principal(2, "other", 2, "app", "O", (Grant("*", "*"),))
BOUND = Principal(2, "other", 3, "bound", "B", (Grant("object:read", "elsewhere/*"),))
FOR_OTHER: Acl = (AclGrant("other", Permission.READ),)


def test_what_is_written_is_read() -> None:
    for name in ("private", "public-read-write", "authenticated-read", "log-delivery-write", "bucket-owner-read"):
        acl = canned(name, "other", "acme")
        assert read_acl(write_acl(acl, "other"), "other") == acl
    assert write_acl(private("acme"), "acme") == ""
    assert read_acl(write_acl((), "acme"), "acme") == ()


def test_a_grant_that_only_a_newer_version_knows_lets_nobody_in() -> None:
    assert read_acl("APPEND @AllUsers,READ other", "acme") == FOR_OTHER


def test_the_bucket_owner_gets_nothing_twice() -> None:
    assert canned("bucket-owner-full-control", "acme", "acme") == private("acme")
    assert canned("bucket-owner-full-control", "other", "acme") == (*private("other"), *private("acme"))


@pytest.mark.parametrize(
    ("name", "public"),
    [("private", False), ("authenticated-read", True), ("public-read", True), ("log-delivery-write", False)],
)
def test_what_is_public(name: str, public: bool) -> None:
    assert is_public(canned(name, "acme", "acme")) is public


def test_who_is_meant() -> None:
    everyone = canned("public-read", "acme", "acme")
    signed = canned("authenticated-read", "acme", "acme")
    assert reach(everyone, None, Permission.READ) is Reach.GROUP
    assert reach(everyone, None, Permission.WRITE) is None
    assert reach(everyone, OTHER, Permission.READ, ignore_public=True) is None
    assert (reach(signed, None, Permission.READ), reach(signed, OTHER, Permission.READ)) == (None, Reach.GROUP)
    assert reach(FOR_OTHER, OTHER, Permission.READ) is Reach.TENANT
    assert reach(private("other"), OTHER, Permission.WRITE_ACP) is Reach.TENANT


def test_several_actions_need_one_permission() -> None:
    assert object_permission(("s3:GetObjectAttributes", "s3:GetObject")) is Permission.READ
    assert object_permission(("s3:GetObject", "s3:GetObjectAcl")) is None
    assert object_permission(("s3:GetObjectTagging",)) is None
    assert object_permission(()) is None


def wanted(owner: str, acl: Acl) -> ObjectAccess:
    return ObjectAccess("object:read", "s3:GetObject", "photos/a", owner, acl)


def test_an_object_is_its_owners() -> None:
    foreign = wanted("other", private("other"))
    assert decide_object(OTHER, foreign, BUCKET).reason is Reason.GRANTED
    assert not decide_object(OWNER, foreign, BUCKET).allowed
    assert not decide_object(OWNER, foreign, BUCKET, Ruling(Effect.ALLOW)).allowed
    assert not decide_object(None, foreign, BUCKET, Ruling(Effect.ALLOW)).allowed
    assert decide_object(OWNER, wanted("other", (AclGrant("acme", Permission.READ),)), BUCKET).allowed


def test_what_a_tenant_may_its_apps_may_that_have_a_grant() -> None:
    shared = wanted("acme", FOR_OTHER)
    assert decide_object(OTHER, shared, BUCKET).reason is Reason.OBJECT_ACL
    assert not decide_object(BOUND, shared, BUCKET).allowed
    assert decide_object(BOUND, wanted("acme", (AclGrant(Group.ALL_USERS, Permission.READ),)), BUCKET).allowed
    assert not decide_object(BOUND, wanted("other", private("other")), BUCKET).allowed
    ruling = Ruling(reach=Reach.TENANT)
    assert decide(OTHER, "bucket:list", "photos", BUCKET, ruling).reason is Reason.BUCKET_ACL
    assert not decide(BOUND, "bucket:list", "photos", BUCKET, ruling).allowed


def test_a_deny_stands_above_every_acl() -> None:
    everyone = wanted("acme", canned("public-read", "acme", "acme"))
    assert decide_object(OTHER, everyone, BUCKET, Ruling(Effect.DENY)).reason is Reason.POLICY_DENIES
    assert not decide_object(OTHER, everyone, BUCKET, Ruling(ignores_public_acls=True)).allowed
