"""Policies of IAM: inline, managed with versions, boundaries; how they meet bucket policies of other tenants."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, name, new_user, settles
from tests.support.s3_node import S3Node, refusal


@pytest.fixture(scope="module")
def iam(s3_node: S3Node) -> Any:
    return s3_node.main.client("iam")


@pytest.mark.slow
def test_a_managed_policy_and_its_versions(s3_node: S3Node, iam: Any) -> None:
    user, app = new_user(s3_node)
    nothing, listing = document(allow("s3:CreateBucket")), document(allow("s3:ListAllMyBuckets"))
    policy = iam.create_policy(PolicyName=name("policy"), Path="/p/", PolicyDocument=nothing)["Policy"]
    arn = {"PolicyArn": policy["Arn"]}
    iam.attach_user_policy(UserName=user, **arn)
    settles(app, "GET", "/", 403)
    version = iam.create_policy_version(**arn, PolicyDocument=listing, SetAsDefault=True)["PolicyVersion"]
    assert (version["VersionId"], version["IsDefaultVersion"]) == ("v2", True)
    settles(app, "GET", "/", 200)
    assert iam.get_policy(**arn)["Policy"]["AttachmentCount"] == 1
    found = iam.get_policy_version(**arn, VersionId="v2")["PolicyVersion"]["Document"]
    assert found == json.loads(listing)
    assert [one["VersionId"] for one in iam.list_policy_versions(**arn)["Versions"]] == ["v2", "v1"]
    iam.tag_policy(**arn, Tags=[{"Key": key, "Value": "1"} for key in "cab"])
    for operation, listed, size in (("list_policy_versions", "Versions", 2), ("list_policy_tags", "Tags", 3)):
        pages = list(iam.get_paginator(operation).paginate(**arn, PaginationConfig={"PageSize": 1}))
        assert [len(page[listed]) for page in pages] == [1] * size
        assert [page[listed][0] for page in pages] == getattr(iam, operation)(**arn)[listed]
    assert refusal(iam.delete_policy_version, **arn, VersionId="v2") == (409, "DeleteConflict")
    iam.set_default_policy_version(**arn, VersionId="v1")
    settles(app, "GET", "/", 403)
    assert refusal(iam.delete_policy, **arn) == (409, "DeleteConflict")
    assert iam.list_entities_for_policy(**arn)["PolicyUsers"][0]["UserName"] == user
    iam.detach_user_policy(UserName=user, **arn)
    assert refusal(iam.detach_user_policy, UserName=user, **arn) == (404, "NoSuchEntity")
    iam.delete_policy_version(**arn, VersionId="v2")
    iam.delete_policy(**arn)
    assert refusal(iam.get_policy, **arn) == (404, "NoSuchEntity")


def test_a_policy_from_a_file_with_a_byte_order_mark(iam: Any) -> None:
    policy = document(allow("s3:GetObject"))
    created = iam.create_policy(PolicyName=name("policy"), PolicyDocument=f"\ufeff{policy}")["Policy"]
    version = iam.get_policy_version(PolicyArn=created["Arn"], VersionId="v1")["PolicyVersion"]
    assert version["Document"] == json.loads(policy)


def test_policies_are_listed_by_whose_they_are(iam: Any) -> None:
    own = iam.create_policy(PolicyName=name("policy"), PolicyDocument=document(allow("s3:*")))["Policy"]["Arn"]
    of_aws = "arn:aws:iam::aws:policy/AdministratorAccess"
    listed = {
        scope: [policy["Arn"] for policy in iam.list_policies(Scope=scope, MaxItems=1000)["Policies"]]
        for scope in ("All", "AWS", "Local")
    }
    assert own in listed["All"] and own in listed["Local"] and own not in listed["AWS"]
    assert of_aws in listed["All"] and of_aws in listed["AWS"] and of_aws not in listed["Local"]


def test_a_deny_wins_over_grants_and_a_boundary_over_policies(s3_node: S3Node, iam: Any, bucket: str) -> None:
    user, app = new_user(s3_node, document(allow("s3:*")))
    settles(app, "PUT", f"/{bucket}/a", 200)
    deny = {"Effect": "Deny", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/closed/*"}
    iam.put_user_policy(UserName=user, PolicyName="deny", PolicyDocument=document(deny))
    settles(app, "PUT", f"/{bucket}/closed/a", 403)
    settles(app, "PUT", f"/{bucket}/open/a", 200)
    read_only = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
    iam.put_user_permissions_boundary(UserName=user, PermissionsBoundary=read_only)
    settles(app, "PUT", f"/{bucket}/open/a", 403)
    settles(app, "GET", f"/{bucket}/open/a", 200)
    iam.delete_user_permissions_boundary(UserName=user)
    settles(app, "PUT", f"/{bucket}/open/a", 200)


def test_in_another_tenants_bucket_both_sides_must_allow(s3_node: S3Node, iam: Any, bucket: str) -> None:
    user, app = new_user(s3_node, root=s3_node.other)
    arn = f"arn:aws:iam::other:user/{user}"
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", Principal={"AWS": arn}))
    settles(app, "PUT", f"/{bucket}/a", 403)
    policy = document(allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket}/*"))
    s3_node.other.client("iam").put_user_policy(UserName=user, PolicyName="p", PolicyDocument=policy)
    settles(app, "PUT", f"/{bucket}/a", 200)


def test_a_bucket_policy_alone_lets_in_a_user_of_its_tenant(s3_node: S3Node, bucket: str) -> None:
    user, app = new_user(s3_node)
    principal = {"AWS": f"arn:aws:iam::default:user/{user}"}
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", Principal=principal))
    settles(app, "PUT", f"/{bucket}/a", 200)
    settles(app, "GET", f"/{bucket}/a", 403)


@pytest.mark.parametrize(
    "given",
    [
        " ",
        "{}",
        document({**allow("s3:*"), "Principal": "*"}),
        document(allow("no-vendor")),
        document(allow("s3:*", resource="bucket")),
        document(allow("s3:*", Sid="a"), allow("s3:*", Sid="a")),
        document(allow("s3:*")).replace("2012-10-17", "2010-10-17"),
    ],
)
def test_what_is_no_policy(iam: Any, given: str) -> None:
    refused = refusal(iam.create_policy, PolicyName=name("policy"), PolicyDocument=given)
    assert refused == (400, "MalformedPolicyDocument")


def test_inline_policies_have_a_length_together(s3_node: S3Node, iam: Any) -> None:
    user, _ = new_user(s3_node)
    half = document(allow("s3:GetObject", resource=[f"arn:aws:s3:::{'a' * 60}/{number}" for number in range(14)]))
    iam.put_user_policy(UserName=user, PolicyName="one", PolicyDocument=half)
    more = {"UserName": user, "PolicyName": "two", "PolicyDocument": half}
    assert refusal(iam.put_user_policy, **more) == (409, "LimitExceeded")
    assert iam.list_user_policies(UserName=user)["PolicyNames"] == ["one"]


def test_a_tenant_does_not_see_how_others_use_a_policy_of_aws(s3_node: S3Node, iam: Any) -> None:
    arn, user = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess", name("user")

    def counts() -> list[int]:
        found = [client.get_policy(PolicyArn=arn)["Policy"] for client in (iam, s3_node.other.client("iam"))]
        return [one[field] for one in found for field in ("AttachmentCount", "PermissionsBoundaryUsageCount")]

    before = counts()
    iam.create_user(UserName=user, PermissionsBoundary=arn)
    iam.attach_user_policy(UserName=user, PolicyArn=arn)
    assert [new - old for old, new in zip(before, counts(), strict=True)] == [1, 1, 0, 0]
    iam.detach_user_policy(UserName=user, PolicyArn=arn)
    iam.delete_user(UserName=user)


def test_a_list_of_policies_counts_the_users_of_each(iam: Any) -> None:
    path, user, group = f"/{name('path')}/", name("user"), name("group")
    text = document(allow("s3:GetObject"))
    arns = [iam.create_policy(PolicyName=name(each), Path=path, PolicyDocument=text)["Policy"]["Arn"] for each in "abc"]
    iam.create_user(UserName=user, PermissionsBoundary=arns[1])
    iam.create_group(GroupName=group)
    iam.attach_group_policy(GroupName=group, PolicyArn=arns[0])
    for arn in arns[:2]:
        iam.attach_user_policy(UserName=user, PolicyArn=arn)
    listed = iam.list_policies(PathPrefix=path)["Policies"]
    counts = {each["Arn"]: (each["AttachmentCount"], each["PermissionsBoundaryUsageCount"]) for each in listed}
    assert counts == dict(zip(arns, [(2, 0), (1, 1), (0, 0)], strict=True))


def test_a_script_that_creates_a_missing_policy_does_not_get_minios_of_that_name(s3_node: S3Node) -> None:
    iam, account = s3_node.other.client("iam"), s3_node.other.client("sts").get_caller_identity()["Account"]
    arn, own = f"arn:aws:iam::{account}:policy/writeonly", document(allow("s3:ListAllMyBuckets"))
    assert refusal(iam.get_policy, PolicyArn=arn) == (404, "NoSuchEntity")
    iam.create_policy(PolicyName="writeonly", PolicyDocument=own)
    assert iam.get_policy_version(PolicyArn=arn, VersionId="v1")["PolicyVersion"]["Document"] == json.loads(own)
    iam.delete_policy(PolicyArn=arn)
