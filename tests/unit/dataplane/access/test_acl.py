"""What an ACL says, and what it counts for beside grants and policies."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from dataplane.access.acl import (
    Acl,
    AclGrant,
    AclGroup,
    AclMatch,
    AclPermission,
    canned_acl,
    is_public,
    match_acl,
    object_permission,
    private_acl,
    read_acl,
    write_acl,
)
from dataplane.access.decide import DecisionReason, ObjectAccess, PolicyResult, decide, decide_object
from dataplane.access.policy.conditions import Effect
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Grant, Principal

BUCKET = BucketRecord(1, "photos", 1, "acme", "us-east-1", datetime(2026, 1, 1, tzinfo=UTC))
OWNER = Principal(1, "acme", 1, "app", "A", (Grant("*", "*"),))
OTHER = Principal(2, "other", 2, "app", "O", (Grant("*", "*"),))
BOUND = Principal(2, "other", 3, "bound", "B", (Grant("object:read", "elsewhere/*"),))
FOR_OTHER: Acl = (AclGrant("other", AclPermission.READ),)


def test_what_is_written_is_read() -> None:
    for name in ("private", "public-read-write", "authenticated-read", "log-delivery-write", "bucket-owner-read"):
        acl = canned_acl(name, "other", "acme")
        assert read_acl(write_acl(acl, "other"), "other") == acl
    assert write_acl(private_acl("acme"), "acme") == ""
    assert read_acl(write_acl((), "acme"), "acme") == ()


def test_a_grant_that_only_a_newer_version_knows_lets_nobody_in() -> None:
    assert read_acl("APPEND @AllUsers,READ other", "acme") == FOR_OTHER


def test_the_bucket_owner_gets_nothing_twice() -> None:
    assert canned_acl("bucket-owner-full-control", "acme", "acme") == private_acl("acme")
    assert canned_acl("bucket-owner-full-control", "other", "acme") == (*private_acl("other"), *private_acl("acme"))


@pytest.mark.parametrize(
    ("name", "public"),
    [("private", False), ("authenticated-read", True), ("public-read", True), ("log-delivery-write", False)],
)
def test_what_is_public(name: str, public: bool) -> None:
    assert is_public(canned_acl(name, "acme", "acme")) is public


def test_who_is_meant() -> None:
    everyone = canned_acl("public-read", "acme", "acme")
    signed = canned_acl("authenticated-read", "acme", "acme")
    assert match_acl(everyone, None, AclPermission.READ) is AclMatch.GROUP
    assert match_acl(everyone, None, AclPermission.WRITE) is None
    assert match_acl(everyone, OTHER, AclPermission.READ, ignore_public=True) is None
    assert (match_acl(signed, None, AclPermission.READ), match_acl(signed, OTHER, AclPermission.READ)) == (
        None,
        AclMatch.GROUP,
    )
    assert match_acl(FOR_OTHER, OTHER, AclPermission.READ) is AclMatch.TENANT
    assert match_acl(private_acl("other"), OTHER, AclPermission.WRITE_ACP) is AclMatch.TENANT


def test_several_actions_need_one_permission() -> None:
    assert object_permission(("s3:GetObjectAttributes", "s3:GetObject")) is AclPermission.READ
    assert object_permission(("s3:GetObject", "s3:GetObjectAcl")) is None
    assert object_permission(("s3:GetObjectTagging",)) is None
    assert object_permission(()) is None


def wanted(owner: str, acl: Acl) -> ObjectAccess:
    return ObjectAccess("object:read", "s3:GetObject", "photos/a", owner, acl)


def test_an_object_is_its_owners() -> None:
    foreign = wanted("other", private_acl("other"))
    assert decide_object(OTHER, foreign, BUCKET).reason is DecisionReason.GRANTED
    assert not decide_object(OWNER, foreign, BUCKET).allowed
    assert not decide_object(OWNER, foreign, BUCKET, PolicyResult(Effect.ALLOW)).allowed
    assert not decide_object(None, foreign, BUCKET, PolicyResult(Effect.ALLOW)).allowed
    assert decide_object(OWNER, wanted("other", (AclGrant("acme", AclPermission.READ),)), BUCKET).allowed


def test_what_a_tenant_may_its_apps_may_that_have_a_grant() -> None:
    shared = wanted("acme", FOR_OTHER)
    assert decide_object(OTHER, shared, BUCKET).reason is DecisionReason.OBJECT_ACL
    assert not decide_object(BOUND, shared, BUCKET).allowed
    assert decide_object(BOUND, wanted("acme", (AclGrant(AclGroup.ALL_USERS, AclPermission.READ),)), BUCKET).allowed
    assert not decide_object(BOUND, wanted("other", private_acl("other")), BUCKET).allowed
    ruling = PolicyResult(reach=AclMatch.TENANT)
    assert decide(OTHER, "bucket:list", "photos", BUCKET, ruling).reason is DecisionReason.BUCKET_ACL
    assert not decide(BOUND, "bucket:list", "photos", BUCKET, ruling).allowed


def test_a_deny_stands_above_every_acl() -> None:
    everyone = wanted("acme", canned_acl("public-read", "acme", "acme"))
    assert decide_object(OTHER, everyone, BUCKET, PolicyResult(Effect.DENY)).reason is DecisionReason.POLICY_DENIES
    assert not decide_object(OTHER, everyone, BUCKET, PolicyResult(ignores_public_acls=True)).allowed
