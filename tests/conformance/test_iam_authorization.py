"""IAM authorizes a call against the resource that the call acts on."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.identities import allow, document, name, new_user
from tests.support.s3_node import S3Node, refusal

ARN = "arn:aws:iam::default:"
DENIED = (403, "AccessDenied")
POLICY = document(allow("s3:GetObject"))


@pytest.fixture(scope="module")
def iam(s3_node: S3Node) -> Any:
    return s3_node.main.client("iam")


def restricted(node: S3Node, statement: dict[str, Any], **extra: str) -> Any:
    """Return the IAM client of a user with one policy statement. It adds `extra` to the parameters of every call."""
    client = new_user(node, document(statement))[1].client("iam")
    client.meta.events.register("before-call.iam", lambda params, **_: params["body"].update(extra))
    return client


def test_create_policy_ignores_an_extra_arn(s3_node: S3Node) -> None:
    own = name("policy")
    arn = f"{ARN}policy/{own}"
    client = restricted(s3_node, allow("iam:*", resource=arn), PolicyArn=arn)
    assert refusal(client.create_policy, PolicyName=name("policy"), PolicyDocument=POLICY) == DENIED
    client.create_policy(PolicyName=own, PolicyDocument=POLICY)
    client.delete_policy(PolicyArn=arn)


def test_create_provider_ignores_an_extra_arn(s3_node: S3Node) -> None:
    address = f"{s3_node.main.client('iam').meta.endpoint_url.partition('://')[2]}/{name('issuer')}"
    arn = f"{ARN}oidc-provider/{address}"
    client = restricted(s3_node, allow("iam:*", resource=arn), OpenIDConnectProviderArn=arn)
    assert refusal(client.create_open_id_connect_provider, Url=f"https://{address}-other") == DENIED
    client.create_open_id_connect_provider(Url=f"https://{address}")
    client.delete_open_id_connect_provider(OpenIDConnectProviderArn=arn)


def test_create_policy_ignores_the_tags_of_another_policy(s3_node: S3Node, iam: Any) -> None:
    tags = [{"Key": "team", "Value": "blue"}]
    arn = iam.create_policy(PolicyName=name("policy"), PolicyDocument=POLICY, Tags=tags)["Policy"]["Arn"]
    statement = allow("iam:*", Condition={"StringEquals": {"aws:ResourceTag/team": "blue"}})
    client = restricted(s3_node, statement, PolicyArn=arn)
    assert refusal(client.create_policy, PolicyName=name("policy"), PolicyDocument=POLICY) == DENIED
    client.delete_policy(PolicyArn=arn)


def test_an_aws_policy_cannot_be_attached_under_another_path(s3_node: S3Node) -> None:
    arn = "arn:aws:iam::aws:policy/AdministratorAccess"
    client = restricted(s3_node, allow("iam:*", Condition={"StringNotEquals": {"iam:PolicyARN": arn}}))
    user = client.get_user()["User"]["UserName"]
    assert refusal(client.attach_user_policy, UserName=user, PolicyArn=arn) == DENIED
    assert refusal(client.attach_user_policy, UserName=user, PolicyArn=arn.replace("/", "/x/")) == (404, "NoSuchEntity")


@pytest.mark.parametrize("kind", ["user", "group"])
def test_a_rename_needs_permission_on_the_new_arn(s3_node: S3Node, kind: str) -> None:
    own, parameter = name(kind), f"{kind.title()}Name"
    client = restricted(s3_node, allow("iam:*", resource=f"{ARN}{kind}/renamed/{own}*"))
    getattr(client, f"create_{kind}")(**{parameter: own}, Path="/renamed/")
    update = getattr(client, f"update_{kind}")
    assert refusal(update, **{parameter: own}, NewPath="/admins/") == DENIED
    assert refusal(update, **{parameter: own, f"New{parameter}": name(kind)}) == DENIED
    update(**{parameter: own, f"New{parameter}": f"{own}-2"})
    getattr(client, f"delete_{kind}")(**{parameter: f"{own}-2"})


@pytest.mark.slow
def test_users_whose_names_differ_in_case_are_authorized_separately(s3_node: S3Node, iam: Any) -> None:
    lower = name("user")
    upper = lower.upper()
    iam.create_user(UserName=upper)
    s3_node.manage("apps_create", "--tenant-name", "default", "--app-name", lower)
    for own, other in ((upper, lower), (lower, upper)):
        client = restricted(s3_node, allow("iam:*", resource=f"{ARN}user/{own}"))
        assert refusal(client.create_access_key, UserName=other) == DENIED
        assert client.get_user(UserName=own)["User"]["UserName"] == own
