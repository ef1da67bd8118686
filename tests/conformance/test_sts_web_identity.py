"""AssumeRoleWithWebIdentity: an OpenID Connect provider vouches for who asks."""

from __future__ import annotations

import time
import urllib.request
from typing import Any
from urllib.parse import urlencode

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.support.identities import allow, document, name, settles, trust
from tests.support.s3_node import S3Node, refusal


@pytest.fixture(scope="module")
def role(s3_node: S3Node) -> str:
    """One for `ann`, with the application `app`."""
    iam: Any = s3_node.main.client("iam")
    provider = iam.create_open_id_connect_provider(Url=s3_node.open_id.url, ClientIDList=["app"])
    address = s3_node.open_id.url.removeprefix("http://")
    trusted = trust(
        {"Federated": provider["OpenIDConnectProviderArn"]},
        "sts:AssumeRoleWithWebIdentity",
        Condition={"StringEquals": {f"{address}:sub": "ann"}},
    )
    made = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trusted)["Role"]
    policy = document(allow("s3:ListAllMyBuckets"))
    iam.put_role_policy(RoleName=made["RoleName"], PolicyName="p", PolicyDocument=policy)
    arn: str = made["Arn"]
    return arn


def test_ann_gets_credentials(s3_node: S3Node, role: str) -> None:
    token = s3_node.open_id.token(sub="ann", aud="app")
    sts = s3_node.nobody.client("sts")
    issued = sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="ann", WebIdentityToken=token)
    assert (issued["SubjectFromWebIdentityToken"], issued["Audience"]) == ("ann", "app")
    settles(s3_node.main.with_key(issued["Credentials"]), "GET", "/", 200)
    asked = s3_node.open_id.asked
    as_in_a_file = f"{token}\n"
    for _ in range(20):
        sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="ann", WebIdentityToken=as_in_a_file)
    assert s3_node.open_id.asked <= asked + 2, "each worker fetches the keys once"


def test_tokens_as_aws_takes_them(s3_node: S3Node) -> None:
    """The key `aud` is the authorized party if there is one, `oaud` the audience; no key id; expired a moment ago."""
    iam: Any = s3_node.main.client("iam")
    address = s3_node.open_id.url.removeprefix("http://")
    names_both = {"StringEquals": {f"{address}:aud": "app", f"{address}:oaud": "account"}}
    trusted = trust(
        {"Federated": f"arn:aws:iam::default:oidc-provider/{address}"},
        "sts:AssumeRoleWithWebIdentity",
        Condition=names_both,
    )
    role = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    claims = {"sub": "ann", "aud": "account", "azp": "app", "exp": int(time.time()) - 200}
    asked = {
        "RoleArn": role,
        "RoleSessionName": "ann",
        "WebIdentityToken": s3_node.open_id.token(**claims, key_id=None),
    }
    issued = s3_node.nobody.client("sts").assume_role_with_web_identity(**asked)
    assert issued["Audience"] == "app"


def test_parameters_in_the_query(s3_node: S3Node, role: str) -> None:
    """As MinIO's clients ask."""
    token = s3_node.open_id.token(sub="ann", aud="app")
    asked = {"RoleArn": role, "RoleSessionName": "ann", "WebIdentityToken": token}
    query = urlencode({"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", **asked})
    with urllib.request.urlopen(urllib.request.Request(f"{s3_node.process.url}/?{query}", method="POST")) as reply:
        assert b"<SessionToken>" in reply.read()


def test_others_do_not(s3_node: S3Node, role: str) -> None:
    issuer, sts = s3_node.open_id, s3_node.nobody.client("sts")
    forged = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    past = int(time.time()) - 3600
    for token, answer in (
        (issuer.token(sub="bob", aud="app"), (403, "AccessDenied")),
        (issuer.token(sub="ann", aud="another"), (400, "InvalidIdentityToken")),
        (issuer.token(sub="ann", aud="app", key=forged), (400, "InvalidIdentityToken")),
        (issuer.token(sub="ann", aud="app", exp=past), (400, "ExpiredTokenException")),
        (issuer.token(sub="ann", aud="app", iss="https://example.com"), (400, "InvalidIdentityToken")),
        ("no.token.at-all", (400, "InvalidIdentityToken")),
    ):
        asked = {"RoleArn": role, "RoleSessionName": "ann", "WebIdentityToken": token}
        assert refusal(sts.assume_role_with_web_identity, **asked) == answer


def test_an_issuer_that_cannot_be_asked(s3_node: S3Node) -> None:
    """Without TLS only those are that OIDC_PLAIN_HTTP_ISSUERS names."""
    iam: Any = s3_node.main.client("iam")
    url = "http://localhost:1/realms/a"
    arn = iam.create_open_id_connect_provider(Url=url)["OpenIDConnectProviderArn"]
    trusted = trust({"Federated": arn}, "sts:AssumeRoleWithWebIdentity")
    role = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    asked = {"RoleArn": role, "RoleSessionName": "ann", "WebIdentityToken": s3_node.open_id.token(sub="a", iss=url)}
    refused = refusal(s3_node.nobody.client("sts").assume_role_with_web_identity, **asked)
    assert refused == (400, "IDPCommunicationError")


@pytest.mark.parametrize(("action", "status"), [("s3:ListAllMyBuckets", 200), ("s3:GetObject", 403)])
def test_a_policy_of_the_roles_tenant_limits_the_session(s3_node: S3Node, role: str, action: str, status: int) -> None:
    policy = s3_node.main.client("iam").create_policy(PolicyName=name("policy"), PolicyDocument=document(allow(action)))
    issued = s3_node.nobody.client("sts").assume_role_with_web_identity(
        RoleArn=role,
        RoleSessionName="ann",
        WebIdentityToken=s3_node.open_id.token(sub="ann", aud="app"),
        PolicyArns=[{"arn": policy["Policy"]["Arn"]}],
    )
    settles(s3_node.main.with_key(issued["Credentials"]), "GET", "/", status)


@pytest.mark.usefixtures("role")
def test_a_trust_policy_can_test_each_of_the_groups(s3_node: S3Node) -> None:
    address = s3_node.open_id.url.removeprefix("http://")
    statements = [
        {
            "Effect": effect,
            "Principal": {"Federated": f"arn:aws:iam::default:oidc-provider/{address}"},
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": {"ForAnyValue:StringEquals": {f"{address}:groups": group}},
        }
        for effect, group in (("Allow", "staff"), ("Deny", "suspended"))
    ]
    created = s3_node.main.client("iam").create_role(
        RoleName=name("role"), AssumeRolePolicyDocument=document(*statements)
    )
    sts = s3_node.nobody.client("sts")

    def assume(groups: Any, **claims: Any) -> Any:
        token = s3_node.open_id.token(sub="ann", aud="app", groups=groups, **claims)
        return sts.assume_role_with_web_identity(
            RoleArn=created["Role"]["Arn"], RoleSessionName="ann", WebIdentityToken=token
        )

    for groups in ("staff", ["sales", "staff"]):
        assert assume(groups)["Credentials"]
    for groups in (None, [], ["sales"], "sales,staff", ["staff", "suspended"]):
        assert refusal(assume, groups=groups) == (403, "AccessDenied")

    everyone_else = document({key: value for key, value in statements[0].items() if key != "Condition"}, statements[1])
    s3_node.main.client("iam").update_assume_role_policy(
        RoleName=created["Role"]["RoleName"], PolicyDocument=everyone_else
    )
    assert assume(None)["Credentials"]
    assert refusal(assume, groups=None, _claim_names={"groups": "src1"}) == (403, "AccessDenied")


def test_ldap_identities_need_a_directory(s3_node: S3Node) -> None:
    reply = s3_node.nobody.raw("POST", "/", "Action=AssumeRoleWithLDAPIdentity&LDAPUsername=ann&LDAPPassword=secret")
    assert reply.status == 400 and b"LDAP_URL" in reply.body


def test_a_provider_without_client_ids_admits_only_a_named_application(s3_node: S3Node) -> None:
    iam: Any = s3_node.other.client("iam")
    issuer, sts = s3_node.open_id, s3_node.nobody.client("sts")
    address = issuer.url.removeprefix("http://")
    provider = iam.create_open_id_connect_provider(Url=issuer.url)["OpenIDConnectProviderArn"]

    def asking(claim: str, value: str) -> dict[str, str]:
        condition = {"StringLike": {f"{address}:{claim}": value}}
        trusted = trust({"Federated": provider}, "sts:AssumeRoleWithWebIdentity", Condition=condition)
        arn = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
        return {"RoleArn": arn, "RoleSessionName": "ann", "WebIdentityToken": issuer.token(sub="ann", aud="app")}

    try:
        assert sts.assume_role_with_web_identity(**asking("aud", "app"))["Credentials"]
        by_subject = asking("sub", "ann")
        for asked in (by_subject, asking("aud", "*")):
            assert refusal(sts.assume_role_with_web_identity, **asked) == (403, "AccessDenied")
        iam.add_client_id_to_open_id_connect_provider(OpenIDConnectProviderArn=provider, ClientID="app")
        assert sts.assume_role_with_web_identity(**by_subject)["Credentials"]
    finally:
        iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)


def test_a_role_cannot_trust_all_of_github(s3_node: S3Node) -> None:
    iam: Any = s3_node.main.client("iam")
    address, role_name = "token.actions.githubusercontent.com", name("role")

    def trusting(claim: str, value: str) -> str:
        principal = {"Federated": f"arn:aws:iam::default:oidc-provider/{address}"}
        condition = {"StringLike": {f"{address}:{claim}": value}}
        return trust(principal, "sts:AssumeRoleWithWebIdentity", Condition=condition)

    refused = (400, "MalformedPolicyDocument")
    assert refusal(iam.create_role, RoleName=role_name, AssumeRolePolicyDocument=trusting("aud", "app")) == refused
    iam.create_role(RoleName=role_name, AssumeRolePolicyDocument=trusting("sub", "repo:acme/*"))
    assert refusal(iam.update_assume_role_policy, RoleName=role_name, PolicyDocument=trusting("sub", "*")) == refused
