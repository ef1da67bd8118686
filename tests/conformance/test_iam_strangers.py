"""Who has no right to a tenant's people and policies learns and changes nothing by any operation of IAM and STS."""

from __future__ import annotations

import functools
import uuid
from collections.abc import Mapping
from typing import Any, Final

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from control.iam.table import OPERATIONS
from tests.support.identities import allow, document, trust
from tests.support.requests.model_arguments import least
from tests.support.s3_node import App, S3Node

ROWS: Final = [(service, name) for service, rows in OPERATIONS.items() for name in rows]
READING: Final = ("Get", "List")
FREE: Final = ("GetCallerIdentity", "GetSessionToken")
"""About nobody but the caller."""

Names = Mapping[str, str]
"""What requests name, by parameter."""


def names(stem: str, access_key: str) -> Names:
    policy = f"arn:aws:iam::default:policy/{stem}"
    return {
        **dict.fromkeys(("UserName", "GroupName", "RoleName", "PolicyName"), stem),
        "AccessKeyId": access_key,
        "PolicyArn": policy,
        "PermissionsBoundary": policy,
        "OpenIDConnectProviderArn": f"arn:aws:iam::default:oidc-provider/{stem}.test",
        "Url": f"https://{stem}.test",
        "RoleArn": f"arn:aws:iam::default:role/{stem}",
        "AssumeRolePolicyDocument": trust({"AWS": "default"}),
        "PolicyDocument": document(allow("s3:GetObject")),
        "VersionId": "v1",
        "ThumbprintList": "0" * 40,
    }


@functools.cache
def client_of(app: App, service: str) -> Any:
    """Making one takes longer than all that it is asked here."""
    return app.client(service)


def ask(app: App, service: str, operation: str, named: Names) -> tuple[int, str, Any]:
    """Status, code, and the message or the result."""
    client = client_of(app, service)
    shape = client.meta.service_model.operation_model(operation).input_shape
    arguments = {} if shape is None else least(shape, lambda name, _: named.get(name, ""))
    if shape is not None and "UserName" in shape.members:
        arguments["UserName"] = named["UserName"]  # else many are about the caller
    try:
        reply = getattr(client, xform_name(operation))(**arguments)
    except ClientError as error:
        said = error.response
        return said["ResponseMetadata"]["HTTPStatusCode"], said["Error"]["Code"], said["Error"]["Message"]
    del reply["ResponseMetadata"]
    return 200, "", reply


def state(owner: App, named: Names) -> dict[str, Any]:
    return {name: ask(owner, "iam", name, named) for name in OPERATIONS["iam"] if name.startswith(READING)}


@pytest.fixture(scope="module")
def there(s3_node: S3Node) -> Names:
    """One of everything, all of one name."""
    stem = f"there-{uuid.uuid4().hex[:8]}"
    named = names(stem, "")
    for operation in (
        "CreateUser",
        "CreateGroup",
        "CreateRole",
        "CreatePolicy",
        "CreateOpenIDConnectProvider",
        "AddUserToGroup",
        *(f"{verb}{kind}Policy" for verb in ("Put", "Attach") for kind in ("User", "Group", "Role")),
    ):
        assert ask(s3_node.main, "iam", operation, named)[0] == 200, operation
    key = s3_node.main.client("iam").create_access_key(UserName=stem)["AccessKey"]["AccessKeyId"]
    return names(stem, key)


def test_nobody_is_told_anything(s3_node: S3Node) -> None:
    headers = {"Host": s3_node.nobody.url.removeprefix("http://"), "Content-Type": "application/x-www-form-urlencoded"}
    for _, operation in ROWS:
        reply = s3_node.nobody.raw_signed("POST", "/", headers, f"Action={operation}".encode())
        assert reply.status in (400, 403), operation
        assert b"InvalidAction" in reply.body or b"MissingAuthenticationToken" in reply.body, operation


@pytest.mark.slow
def test_an_app_without_grants_is_refused(s3_node: S3Node, there: Names) -> None:
    app = s3_node.add_app("default")
    before = state(s3_node.main, there)
    answers = {name: ask(app, service, name, there)[:2] for service, name in ROWS if name not in FREE}
    assert {name: answer for name, answer in answers.items() if answer != (403, "AccessDenied")} == {}
    assert state(s3_node.main, there) == before


@pytest.mark.slow
def test_another_tenant_acts_on_its_own_only(s3_node: S3Node, there: Names) -> None:
    """Its root may do everything there, also under the names of others."""
    stem = there["UserName"]
    gone = names(stem.replace("there", "never"), there["AccessKeyId"][:-8] + "NOSUCHID")
    before = state(s3_node.main, there)
    wrong = {}
    for service, operation in ROWS:
        status, code, told = ask(s3_node.other, service, operation, there)
        expected = ask(s3_node.other, service, operation, gone)
        if status == 200:
            told, expected = "", (*expected[:2], "")
        for value in ("UserName", "AccessKeyId"):
            told = told.replace(there[value], gone[value])
        if (status, code, told) != expected:
            wrong[operation] = ((status, code, told), expected)
    assert not wrong
    assert state(s3_node.main, there) == before
