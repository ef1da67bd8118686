"""`anvil policy explain`: yes or no, and who says so."""

from __future__ import annotations

import io
import json
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError

from control.deployment import RegionalServices
from control.models import App, Grant, IamRole, Region, Role
from control.services.accounts import admin_users, grants
from control.services.accounts.credentials import IssuedCredential
from control.services.buckets import bucket_documents, buckets
from control.services.iam import groups, identity_policies, managed_policies
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.metadata.models import IcebergTableRow, ObjectVersionRow, VectorBucketRow

ORIGIN = AuditOrigin("test")


def statement(effect: str, action: str, **more: Any) -> dict[str, Any]:
    return {"Effect": effect, "Action": action, "Resource": "arn:aws:s3:::photos-of-acme/*", **more}


def policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def explained(access_key: str, action: str, resource: str, *more: str) -> Any:
    output = io.StringIO()
    asked = ("--client-id", access_key, "--action", action, "--resource", resource, "--format", "json", *more)
    call_command("policies_explain", *asked, stdout=output)
    return json.loads(output.getvalue())


def test_every_voice_is_named(issued: IssuedCredential, app: App, region: Region, regional: RegionalServices) -> None:
    wanted = {"tenant_id": app.tenant_id, "region": region.name, "object_lock": False}
    bucket = buckets.create("photos-of-acme", **wanted, origin=ORIGIN, regional=regional)
    key = "photos-of-acme/cat"
    assert explained(issued.access_key, "s3:GetObject", key) == {
        "allowed": False,
        "reason": "no grant of the app covers this",
        "who_speaks_of_it": [],
    }
    grants.grant(app, action="object:*", resource="photos-of-acme/*", origin=ORIGIN)
    group = groups.create(app.tenant_id, "staff", path="/", origin=ORIGIN)
    groups.add(group, app, origin=ORIGIN)
    identity_policies.put_inline(group, "read", policy(statement("Allow", "s3:Get*")), origin=ORIGIN)
    identity_policies.attach(app, managed_policies.get_aws_policy("AmazonS3ReadOnlyAccess"), origin=ORIGIN)
    closing = policy(statement("Deny", "s3:GetObject", Principal="*", Sid="closed"))
    bucket_documents.put(bucket, DocumentKind.POLICY, closing, origin=ORIGIN)
    assert explained(issued.access_key, "s3:GetObject", key) == {
        "allowed": False,
        "reason": "the bucket's policy denies it",
        "who_speaks_of_it": [
            "Allow: grant, object:* on photos-of-acme/*",
            "Allow: inline policy read of the group staff, statement 1",
            "Allow: policy AmazonS3ReadOnlyAccess of AWS, statement 1",
            "Deny: policy of the bucket photos-of-acme, closed",
        ],
    }
    assert explained(issued.access_key, "s3:PutObject", key)["allowed"]
    assert not explained(issued.access_key, "iam:CreateUser", "arn:aws:iam::acme:user/a")["allowed"]


def test_a_policy_can_be_tried(issued: IssuedCredential, tmp_path: Path) -> None:
    document = tmp_path / "reads.json"
    document.write_text(policy(statement("Allow", "s3:Get*", Sid="reads")))
    asked = (issued.access_key, "s3:GetObject", "photos-of-acme/cat")
    assert explained(*asked, "--with-policy", str(document)) == {
        "allowed": True,
        "reason": "a policy of the caller allows it",
        "who_speaks_of_it": ["Allow: the policy to try, reads"],
    }
    assert not explained(*asked)["allowed"]


@pytest.mark.django_db
def test_a_temporary_credential_is_not_called_unknown() -> None:
    with pytest.raises(CommandError, match="temporary credentials are not stored"):
        explained("ASIAPULMX5GXF4DOPBDW", "s3:GetObject", "photos/cat")


def test_the_object_and_the_prefix_count_as_in_a_request(
    issued: IssuedCredential, app: App, region: Region, regional: RegionalServices
) -> None:
    wanted = {"tenant_id": app.tenant_id, "region": region.name, "object_lock": False}
    bucket = buckets.create("photos-of-acme", **wanted, origin=ORIGIN, regional=regional)
    grants.grant(app, action="object:*", resource="photos-of-acme/a*", origin=ORIGIN)
    secret = statement(
        "Deny", "s3:GetObject", Principal="*", Condition={"StringEquals": {"s3:ExistingObjectTag/t": "1"}}
    )
    bucket_documents.put(bucket, DocumentKind.POLICY, policy(secret), origin=ORIGIN)
    for key, columns in {
        "a-foreign": {"owner": "other"},
        "a-tagged": {"tags": {"t": "1"}},
        "public": {"acl": "READ @AllUsers"},
    }.items():
        ObjectVersionRow.objects.create(bucket_id=bucket.id, key=key, change=0, **columns)
    foreign = "the object belongs to another tenant, and its ACL does not allow it"
    for action, path, reason in (
        ("s3:GetObject", "a-foreign", foreign),
        ("s3:getobjectversiontagging", "a-foreign", foreign),
        ("s3:DeleteObject", "a-foreign", "a grant of the app"),
        ("s3:GetObject", "a-tagged", "the bucket's policy denies it"),
        ("s3:GetObject", "public", "the object's ACL allows it"),
        ("s3:BypassGovernanceRetention", "a", "a grant of the app"),
        ("s3:ListBucket", "a/", "a grant of the app"),
        ("s3:ListBucket", "b/", "no grant of the app covers this"),
    ):
        assert explained(issued.access_key, action, f"photos-of-acme/{path}")["reason"] == reason, (action, path)
    ObjectVersionRow.objects.create(bucket_id=bucket.id, key="a-link", change=0, user_metadata={"anvil-link": "b"})
    assert explained(issued.access_key, "s3:GetObject", "photos-of-acme/a-link")["note"].endswith(
        "access to its target."
    )


def test_other_services_are_decided_by_their_own_policies(issued: IssuedCredential, app: App) -> None:
    me, role = {"AWS": "arn:aws:iam::acme:user/uploader"}, "arn:aws:iam::acme:role/reader"
    assert not explained(issued.access_key, "sts:AssumeRole", role)["allowed"]
    trust = policy({"Effect": "Allow", "Principal": me, "Action": "sts:AssumeRole"})
    IamRole.objects.create(tenant=app.tenant, name="reader", trust_policy=trust)
    assert explained(issued.access_key, "sts:AssumeRole", role)["reason"] == "the role's trust policy allows it"

    queries = policy(statement("Allow", "s3vectors:QueryVectors", Principal=me, Resource="*"))
    VectorBucketRow.objects.create(tenant_id=app.tenant_id, name="media", policy=queries)
    index = "arn:aws:s3vectors:us-east-1:acme:bucket/media/index/movies"
    assert explained(issued.access_key, "s3vectors:QueryVectors", index)["allowed"]

    grants.grant(app, action="relation:read", resource="folder", origin=ORIGIN)
    assert explained(issued.access_key, "relation:read", "folder")["allowed"]
    identity_policies.put_inline(app, "none", policy(statement("Deny", "*", Resource="*")), origin=ORIGIN)
    for action, resource in (("relation:read", "folder"), ("sts:AssumeRole", role)):
        assert explained(issued.access_key, action, resource)["reason"] == "a policy of the caller denies it"


def test_a_member_is_named_by_user_name(app: App) -> None:
    member = admin_users.create(
        "jürgen", password="correct-horse-battery", role=Role.MEMBER, tenant=app.tenant, origin=ORIGIN
    )
    Grant.objects.create(app=member.app, action="*", resource="*")
    output = io.StringIO()
    call_command("policies_explain", "--user", "jürgen", "--action", "iam:ListUsers", "--resource", "*", stdout=output)
    assert "matching_rules  Allow: grant, * on *" in output.getvalue()


def test_a_table_needs_a_grant_or_policy_and_access_to_its_files(
    issued: IssuedCredential, app: App, region: Region, regional: RegionalServices
) -> None:
    wanted = {"tenant_id": app.tenant_id, "region": region.name, "object_lock": False}
    bucket = buckets.create("lake", **wanted, origin=ORIGIN, regional=regional)
    for name in ("a", "b"):
        IcebergTableRow.objects.create(
            bucket_id=bucket.id, namespace="n", name=name, prefix=f"{name}/", metadata_key=f"{name}/0.json"
        )

    def ask(action: str, path: str) -> Any:
        return explained(issued.access_key, f"s3tables:{action}", f"lake/{path}")

    grants.grant(app, action="object:read", resource="lake/a/*", origin=ORIGIN)
    granted = ask("GetTableData", "table/n/a")
    assert (granted["allowed"], granted["who_speaks_of_it"]) == (True, ["Allow: grant, object:read on lake/a/*"])
    for call in (("PutTableData", "table/n/a"), ("GetTableData", "table/n/b"), ("ListTables", "namespace/n")):
        assert not ask(*call)["allowed"]
    identity_policies.put_inline(app, "all", policy(statement("Allow", "s3tables:*", Resource="*")), origin=ORIGIN)
    grants.grant(app, action="object:write", resource="lake/b/*", origin=ORIGIN)
    assert ask("ListTables", "namespace/n")["allowed"]
    assert "also needs s3:GetObject on lake/b/0.json" in ask("PutTableData", "table/n/b")["note"]
    assert "also needs s3:PutObject on lake/tables/" in ask("CreateTable", "table/n/c")["note"]
    closed = statement("Deny", "s3:*", Principal="*", Resource="arn:aws:s3:::lake/*")
    bucket_documents.put(bucket, DocumentKind.POLICY, policy(closed), origin=ORIGIN)
    for call in (("GetTableData", "table/n/a"), ("CreateNamespace", "namespace/new")):
        assert ask(*call)["reason"] == "the bucket's policy denies it"


def test_a_malformed_question_is_not_reported_as_a_denial(issued: IssuedCredential) -> None:
    for action, advice in (
        ("GetObject", "begin it with its service"),
        ("s3tables:Read", "the catalog does not use it"),
        ("s3tables:GetTable", "BUCKET/table/NAMESPACE/TABLE"),
    ):
        with pytest.raises(CommandError, match=advice):
            explained(issued.access_key, action, "lake/sales.orders")
