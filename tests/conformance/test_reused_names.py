"""An app, role, tenant or bucket that takes the name of a deleted one inherits none of its access."""

from __future__ import annotations

from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, name, settles, trust
from tests.support.node_process import NodeFailed
from tests.support.s3_node import App, S3Node, refusal


@pytest.fixture(scope="module")
def iam(s3_node: S3Node) -> Any:
    return s3_node.main.client("iam")


def create_user(node: S3Node, iam: Any, user: str) -> App:
    iam.create_user(UserName=user)
    return node.main.with_key(iam.create_access_key(UserName=user)["AccessKey"])


def delete_user(iam: Any, user: str, app: App) -> None:
    iam.delete_access_key(UserName=user, AccessKeyId=app.access_key)
    iam.delete_user(UserName=user)


@pytest.mark.parametrize("ending", ["delete", "rename"])
def test_a_new_user_gets_no_allow_or_exception_but_every_deny(
    s3_node: S3Node, s3: Any, iam: Any, bucket: str, ending: str
) -> None:
    user, role = name("alex"), name("role")
    arn = f"arn:aws:iam::default:user/{user}"
    named = {"AWS": arn}
    given: dict[str, dict[str, Any]] = {
        "principal": {"Principal": named},
        "arn": {"Condition": {"ArnEquals": {"aws:PrincipalArn": arn}}},
        "name": {"Condition": {"StringEquals": {"aws:username": user}}},
        "unless": {"Effect": "Deny", "Condition": {"StringNotEquals": {"aws:username": ["other", user]}}},
    }
    statements = [statement(bucket, "s3:GetObject", f"/{key}", **changes) for key, changes in given.items()]
    exception = statement(bucket, "s3:GetObject", "/except", Effect="Deny", NotPrincipal=named)
    del exception["Principal"]
    denial = statement(bucket, "s3:GetObject", "/denied", Effect="Deny", Principal=named)
    public = [statement(bucket, "s3:GetObject", f"/{key}") for key in ("unless", "except", "denied", "open")]
    hold_policy(s3_node, bucket, *statements, exception, denial, *public)
    role_arn = iam.create_role(RoleName=role, AssumeRolePolicyDocument=trust(named))["Role"]["Arn"]
    for key in (*given, "except", "denied", "open"):
        s3.put_object(Bucket=bucket, Key=key)

    first = create_user(s3_node, iam, user)  # The rules were written before the user existed.
    for key in (*given, "except"):
        settles(first, "GET", f"/{bucket}/{key}", 200)
    first.client("sts").assume_role(RoleArn=role_arn, RoleSessionName="first")
    if ending == "delete":
        delete_user(iam, user, first)
    else:
        iam.update_user(UserName=user, NewUserName=name("renamed"))
    # A client that reads the policy and writes it back does not revive the rules.
    s3.put_bucket_policy(Bucket=bucket, Policy=s3.get_bucket_policy(Bucket=bucket)["Policy"])

    second = create_user(s3_node, iam, user)
    settles(second, "GET", f"/{bucket}/open", 200)
    for key in (*given, "except", "denied"):
        settles(second, "GET", f"/{bucket}/{key}", 403)
    assert refusal(second.client("sts").assume_role, RoleArn=role_arn, RoleSessionName="second")[0] == 403

    hold_policy(s3_node, bucket, *statements)
    settles(second, "GET", f"/{bucket}/principal", 200)


@pytest.mark.parametrize("shared_by", ["policy", "acl"])
def test_a_partners_new_user_gets_no_exception_and_the_owners_keeps_it(
    s3_node: S3Node, s3: Any, iam: Any, bucket: str, shared_by: str
) -> None:
    user, partner = name("alex"), s3_node.other
    partner_iam, account = partner.client("iam"), partner.client("sts").get_caller_identity()["Account"]

    def reader(tenant: App) -> App:
        client = tenant.client("iam")
        client.create_user(UserName=user)
        client.put_user_policy(UserName=user, PolicyName="p", PolicyDocument=document(allow("s3:ListBucket")))
        return tenant.with_key(client.create_access_key(UserName=user)["AccessKey"])

    unless = {"StringNotEquals": {"aws:username": user}, "StringEquals": {"s3:prefix": "secret"}}
    statements = [statement(bucket, "s3:ListBucket", "", Effect="Deny", Condition=unless)]
    if shared_by == "policy":
        statements.append(statement(bucket, "s3:ListBucket", "", Principal={"AWS": account}))
    else:
        s3.put_bucket_acl(Bucket=bucket, GrantRead=f'id="{account}"')
    hold_policy(s3_node, bucket, *statements)
    own, theirs, texts = reader(s3_node.main), reader(partner), set()
    settles(theirs, "GET", f"/{bucket}", 200, "prefix=secret")
    for _ in range(2):
        partner_iam.delete_user_policy(UserName=user, PolicyName="p")
        delete_user(partner_iam, user, theirs)
        theirs = reader(partner)
        settles(theirs, "GET", f"/{bucket}", 200)
        settles(theirs, "GET", f"/{bucket}", 403, "prefix=secret")
        texts.add(s3.get_bucket_policy(Bucket=bucket)["Policy"])
    settles(own, "GET", f"/{bucket}", 200, "prefix=secret")
    s3.put_bucket_policy(Bucket=bucket, Policy=texts.pop())
    assert not texts


def test_a_new_role_is_not_the_one_that_a_policy_named(s3_node: S3Node, s3: Any, iam: Any, bucket: str) -> None:
    role = name("role")

    def new_session() -> App:
        arn = iam.create_role(RoleName=role, AssumeRolePolicyDocument=trust({"AWS": "default"}))["Role"]["Arn"]
        issued = s3_node.main.client("sts").assume_role(RoleArn=arn, RoleSessionName="ann")
        return s3_node.main.with_key(issued["Credentials"])

    arns = [f"arn:aws:iam::default:role/{role}", f"arn:aws:sts::default:assumed-role/{role}/ann"]
    hold_policy(s3_node, bucket, statement(bucket, "s3:GetObject", Principal={"AWS": arns}))
    s3.put_object(Bucket=bucket, Key="k")
    settles(new_session(), "GET", f"/{bucket}/k", 200)
    iam.delete_role(RoleName=role)
    settles(new_session(), "GET", f"/{bucket}/k", 403)


def test_group_policies_and_vector_buckets_forget_a_deleted_user(s3_node: S3Node, iam: Any, bucket: str) -> None:
    user, group, vectors = name("alex"), name("group"), s3_node.main.client("s3vectors")
    condition = {"StringEquals": {"aws:username": user}}
    iam.create_group(GroupName=group)
    iam.put_group_policy(
        GroupName=group, PolicyName="p", PolicyDocument=document(allow("s3:ListBucket", Condition=condition))
    )
    managed = document(allow("s3:GetBucketLocation", Condition=condition))
    policy_arn = iam.create_policy(PolicyName=group, PolicyDocument=managed)["Policy"]["Arn"]
    iam.attach_group_policy(GroupName=group, PolicyArn=policy_arn)
    vectors.create_vector_bucket(vectorBucketName=bucket)
    shared = allow("s3vectors:GetVectorBucket", Principal={"AWS": f"arn:aws:iam::default:user/{user}"})
    vectors.put_vector_bucket_policy(vectorBucketName=bucket, policy=document(shared))

    app = create_user(s3_node, iam, user)
    iam.add_user_to_group(GroupName=group, UserName=user)
    for query in ("", "location"):
        settles(app, "GET", f"/{bucket}", 200, query)
    app.client("s3vectors").get_vector_bucket(vectorBucketName=bucket)
    iam.remove_user_from_group(GroupName=group, UserName=user)
    delete_user(iam, user, app)

    iam.create_user(UserName=user)
    iam.add_user_to_group(GroupName=group, UserName=user)
    app = s3_node.main.with_key(iam.create_access_key(UserName=user)["AccessKey"])
    for query in ("", "location"):
        settles(app, "GET", f"/{bucket}", 403, query)
    assert refusal(app.client("s3vectors").get_vector_bucket, vectorBucketName=bucket)[0] == 403
    vectors.delete_vector_bucket(vectorBucketName=bucket)


@pytest.mark.slow
def test_a_new_tenant_gets_no_policy_acl_or_object(s3_node: S3Node, s3: Any, bucket: str) -> None:
    tenant = name("partner")
    s3_node.manage("tenants_create", "--name", tenant)
    s3.put_object(Bucket=bucket, Key="by-policy")
    s3.put_object(Bucket=bucket, Key="by-acl", GrantRead=f'id="{tenant}"')
    s3.put_bucket_acl(Bucket=bucket, GrantRead=f'id="{tenant}"')
    by_account = {"StringEquals": {"aws:PrincipalAccount": tenant}}
    by_pattern = {"ArnLike": {"aws:PrincipalArn": f"arn:aws:iam::{tenant}:*"}}
    rules = ({"Principal": {"AWS": tenant}}, {"Condition": by_account}, {"Condition": by_pattern})
    hold_policy(s3_node, bucket, *(statement(bucket, "s3:GetObject", "/by-policy", **each) for each in rules))
    s3_node.manage("tenants_delete", "--name", tenant)

    with pytest.raises(NodeFailed, match=rf"objects in the bucket '{bucket}'.*--inherit-access"):
        s3_node.manage("tenants_create", "--name", tenant)
    s3.put_object_acl(Bucket=bucket, Key="by-acl", ACL="private")
    s3_node.manage("tenants_create", "--name", tenant)
    newcomer = s3_node.add_app(tenant, ("*", "*"))
    settles(newcomer, "GET", "/", 200)
    for path in ("", "/by-policy", "/by-acl"):
        settles(newcomer, "GET", f"/{bucket}{path}", 403)


@pytest.mark.slow
def test_relationships_must_be_removed_or_confirmed(s3_node: S3Node, s3: Any, iam: Any, bucket: str) -> None:
    user, tenant = name("ann"), ("--tenant-name", "default")
    share, enable = f"folder:{bucket}/a#reader@user:{user}", ("--bucket", bucket, "--allow", "true")
    s3_node.manage("buckets_set_relations", *enable)
    iam.create_user(UserName=user)
    s3_node.manage("relation_add", *tenant, share)
    iam.delete_user(UserName=user)
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)

    with pytest.raises(ClientError, match=f"EntityAlreadyExists.*{share}"):
        iam.create_user(UserName=user)
    with pytest.raises(NodeFailed, match=share):
        s3_node.manage("buckets_set_relations", *enable)

    s3_node.manage("relation_add", *tenant, share)
    s3_node.manage("buckets_set_relations", *enable)
    settles(create_user(s3_node, iam, user), "GET", f"/{bucket}", 200, "prefix=a%2F")


def test_a_new_bucket_cannot_send_logs_where_a_deleted_one_could(
    s3_node: S3Node, s3: Any, bucket: str, target: str
) -> None:
    service, condition = "logging.s3.amazonaws.com", {"ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{bucket}"}}
    hold_policy(s3_node, target, statement(target, "s3:PutObject", Principal={"Service": service}, Condition=condition))
    logging = {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": ""}}
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=logging)
    s3.delete_bucket(Bucket=bucket)
    stranger = s3_node.other.s3()
    stranger.create_bucket(Bucket=bucket)
    assert refusal(stranger.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=logging)[0] in (400, 403)
    stranger.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
