"""Whom IAM knows and what the control plane was told, made with the released version."""

from __future__ import annotations

from typing import Any

from tests.support.identities import allow, document, trust
from tests.upgrade.world import OTHER_TENANT, World

READING = document(allow("s3:GetObject", "s3:ListBucket"))
TAGS = [{"Key": "team", "Value": "ä b"}]


def fill(world: World) -> None:
    _identities(world.main.client("iam"), world.open_id.url)
    _control(world)


def _identities(iam: Any, issuer: str) -> None:
    policy = iam.create_policy(PolicyName="reading", Path="/p/", PolicyDocument=READING, Description="reads", Tags=TAGS)
    arn = {"PolicyArn": policy["Policy"]["Arn"]}
    iam.create_policy_version(**arn, PolicyDocument=document(allow("s3:Get*")), SetAsDefault=True)
    for name in ("ann", "ben"):
        iam.create_user(UserName=name, Path="/people/", Tags=TAGS)
        iam.create_access_key(UserName=name)
    iam.put_user_policy(UserName="ann", PolicyName="listing", PolicyDocument=document(allow("s3:ListAllMyBuckets")))
    iam.attach_user_policy(UserName="ann", **arn)
    iam.put_user_permissions_boundary(UserName="ben", PermissionsBoundary=arn["PolicyArn"])
    [key] = iam.list_access_keys(UserName="ben")["AccessKeyMetadata"]
    iam.update_access_key(UserName="ben", AccessKeyId=key["AccessKeyId"], Status="Inactive")
    iam.create_group(GroupName="readers", Path="/groups/")
    iam.add_user_to_group(GroupName="readers", UserName="ben")
    iam.put_group_policy(GroupName="readers", PolicyName="reading", PolicyDocument=READING)
    iam.attach_group_policy(GroupName="readers", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    trusted = trust({"AWS": "arn:aws:iam::default:user/people/ann"})
    iam.create_role(RoleName="reader", AssumeRolePolicyDocument=trusted, MaxSessionDuration=7200, Tags=TAGS)
    iam.put_role_policy(RoleName="reader", PolicyName="reading", PolicyDocument=READING)
    iam.attach_role_policy(RoleName="reader", **arn)
    iam.create_open_id_connect_provider(Url=issuer, ClientIDList=["one"], ThumbprintList=["ab" * 20], Tags=TAGS)


def _control(world: World) -> None:
    """Mostly over REST; a command or two, as an administrator's scripts have them."""
    rest, tenant = world.rest, {"tenant": OTHER_TENANT}
    world.manage("tenants_create", "--name", OTHER_TENANT, "--bucket-limit", "7", "--email", "other@example.com")
    limits = {"quota_bytes": 10 << 30, "quota_objects": 100_000, "requests_per_second": 500, "parallel_requests": 50}
    rest("PATCH", f"/api/v1/tenants/{OTHER_TENANT}/", limits)
    app = rest("POST", "/api/v1/apps/", {**tenant, "name": "limited"})["app_id"]
    for action, resource in (("object:read", "theirs/*"), ("bucket:list", "*"), ("object:write", "theirs/in/*")):
        rest("POST", world.grants_path, {"app": app, "action": action, "resource": resource})
    spare = rest("POST", "/api/v1/credentials/", {"app": app})["client_id"]
    rest("PATCH", f"/api/v1/credentials/{spare}/", {"enabled": False})
    rest("POST", "/api/v1/buckets/", {**tenant, "name": "theirs", "region": world.main.region})
    rest("PATCH", "/api/v1/buckets/theirs/", {"public_read": True, "quota_bytes": 1 << 20, "quota_objects": 9})
    unused = rest("POST", "/api/v1/encryption-keys/", {**tenant, "name": "unused"})["id"]
    rest("PATCH", f"/api/v1/encryption-keys/{unused}/", {"enabled": False})
    person = {
        "username": "vic",
        "role": "ReadOnlyViewer",
        "password": "correct-horse-battery",
        "email": "vic@example.com",
    }
    rest("POST", "/api/v1/users/", person)
    rest("POST", "/api/v1/regions/", {"name": "eu-west-1"})
