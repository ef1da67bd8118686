"""Every route of MinIO's admin API checks the caller's rights and stays within the caller's tenant."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.support.identities import allow, document, name, new_user
from tests.support.minio_admin import BY_PATH, SECRET, add_service_account, add_user, admin, attempt, policy
from tests.support.node_process import ROOT
from tests.support.s3_node import App, S3Node, refusal

pytestmark = pytest.mark.slow

every_route = pytest.mark.parametrize("path", BY_PATH)
MARKER = "confidential"


class Entities:
    """A user, group, policy, service account and bucket of one tenant, and a valid request about them for any route."""

    def __init__(self, root: App) -> None:
        self.root, self.name, self.account = root, name("entity"), name("account")
        add_user(root, allow("s3:GetObject", resource=f"arn:aws:s3:::{MARKER}/*"), user=self.name)
        add_service_account(root, targetUser=self.name, accessKey=self.account, name=MARKER)
        admin(root, "update-group-members", {"group": self.name, "members": [self.name]})
        assert root.raw("PUT", f"/{self.name}").status == 200
        admin(root, "anvil/set-import-entries", {"entries": {"key": MARKER}}, source=self.name)

    def request(self, caller: App, path: str) -> tuple[int, Any]:
        query = dict.fromkeys(("user", "users", "group", "name", "bucket", "userOrGroup", "source"), self.name)
        key = self.account if path.endswith(("service-account", "access-key")) else self.name
        body = {
            "add-user": {"secretKey": "another secret", "status": "disabled"},
            "update-group-members": {"group": self.name, "members": [self.name], "isRemove": True},
            "add-canned-policy": policy(allow("s3:*")),
            "idp/builtin/policy/attach": {"user": self.name, "policies": ["readwrite"]},
            "idp/builtin/policy/detach": {"user": self.name, "policies": [self.name]},
            "add-service-account": {"targetUser": self.name},
            "update-service-account": {"newStatus": "off"},
            "set-bucket-quota": {"quota": 1},
            "anvil/set-import-entries": {"entries": {"key": "replaced"}},
            "anvil/set-import-state": {"finished": True},
        }.get(path)
        return attempt(caller, path, body, **query, accessKey=key, status="disabled", policyName="readwrite")

    def state(self) -> list[Any]:
        paths = ("user-info", "group", "info-canned-policy", "list-service-accounts", "get-bucket-quota")
        return [self.request(self.root, path) for path in (*paths, "anvil/import-entries")]


@pytest.fixture(scope="module")
def entities(s3_node: S3Node) -> Entities:
    return Entities(s3_node.main)


@pytest.fixture(scope="module")
def unprivileged(s3_node: S3Node) -> dict[str, App]:
    root, s3_only = s3_node.main, allow("s3:*")
    return {
        "anonymous": s3_node.nobody,
        "wrong secret": replace(root, secret_key=SECRET),
        "no policy": add_user(root),
        "all of S3": add_user(root, s3_only),
        "Deny of admin": add_user(root, allow("admin:*", "iam:*"), allow("admin:*", Effect="Deny")),
        "other address": add_user(root, allow("admin:*", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}})),
        "all but IAM": new_user(s3_node, document({"Effect": "Allow", "NotAction": "iam:*", "Resource": "*"}))[1],
        "admin actions stored through IAM": new_user(s3_node, document(allow("admin:*")))[1],
        "limited key of root": add_service_account(root, policy=policy(s3_only)),
        "limited session of root": session_of(root, s3_only),
    }


@pytest.fixture(scope="module")
def limited_admins(s3_node: S3Node) -> list[App]:
    root, rights = s3_node.main, allow("admin:*", "iam:*", "sts:*")
    key = add_service_account(root, policy=policy(rights))
    return [
        key,
        root.with_key(key.client("sts").get_session_token()["Credentials"]),
        add_service_account(root, expiration="2999-01-01T00:00:00Z"),
        session_of(root, rights),
    ]


def session_of(app: App, statement: dict[str, Any]) -> App:
    arguments = {"RoleArn": "arn:xxx:xxx:xxx:xxxx", "RoleSessionName": "any", "Policy": document(statement)}
    return app.with_key(app.client("sts").assume_role(**arguments)["Credentials"])


@every_route
def test_a_caller_without_the_right_is_refused(entities: Entities, unprivileged: dict[str, App], path: str) -> None:
    statuses = {label: entities.request(caller, path)[0] for label, caller in unprivileged.items()}
    assert statuses == dict.fromkeys(unprivileged, 403)


def test_another_tenant_sees_and_changes_nothing(s3_node: S3Node, entities: Entities) -> None:
    before = entities.state()
    for path, route in sorted(BY_PATH.items(), key=lambda item: item[1].method != "GET"):
        status, result = entities.request(s3_node.other, path)
        if status not in (403, 404):  # Listings and policy names refer to the caller's own tenant.
            assert status == 200, path
            assert route.method == "GET" or path.endswith("canned-policy") or path.startswith("anvil/"), path
            assert not any(word in json.dumps(result) for word in (entities.name, entities.account, MARKER)), path
        assert route.method == "GET" or entities.state() == before, path


@pytest.mark.long
@pytest.mark.parametrize("path", [path for path in BY_PATH if not path.startswith("tier")])
def test_the_listed_rights_are_sufficient(s3_node: S3Node, entities: Entities, path: str) -> None:
    """No right opens the tiers of this node, which has two tenants. tests/interop/test_remote_tiers.py covers them."""
    route, root = BY_PATH[path], s3_node.main
    rights = [[action.value] for action in route.actions] + [[f"iam:{each}" for each in route.iam_operations]]
    for actions in filter(None, rights):
        target = entities if route.method == "GET" else Entities(root)
        if path == "remove-canned-policy":
            target.request(root, "idp/builtin/policy/detach")
        assert target.request(add_user(root, allow(*actions)), path)[0] == route.status, actions
        assert target is entities or root.raw("DELETE", f"/{target.name}").status == 204


def test_a_limited_key_or_session_cannot_change_identities(entities: Entities, limited_admins: list[App]) -> None:
    changes = [path for path, route in BY_PATH.items() if route.method != "GET" and path != "set-bucket-quota"]
    for caller in limited_admins:
        assert entities.request(caller, "user-info")[0] == 200
        assert {path: entities.request(caller, path)[0] for path in changes} == dict.fromkeys(changes, 403)
        assert refusal(caller.client("iam").create_access_key) == (403, "AccessDenied")
        assert refusal(session_of, app=caller, statement=allow("s3:*")) == (403, "AccessDenied")


def test_import_records_need_the_power_to_attach_policies(entities: Entities, limited_admins: list[App]) -> None:
    denied = add_user(entities.root, allow("admin:*"), allow("iam:Attach*", Effect="Deny"))
    paths = ["set-user-or-group-policy", *(path for path in BY_PATH if path.startswith("anvil/"))]
    for caller in (denied, *limited_admins):
        assert {path: entities.request(caller, path)[0] for path in paths} == dict.fromkeys(paths, 403)
    assert entities.request(add_user(entities.root, allow("admin:*")), "anvil/import-entries")[0] == 200


def test_iam_resources_and_denials_apply(s3_node: S3Node, entities: Entities) -> None:
    team = allow("iam:*", resource="arn:aws:iam::default:user/team-*")
    lead = add_user(s3_node.main, team, allow("admin:DeleteUser"), allow("iam:DeleteUser", Effect="Deny"))
    member = add_user(lead, user=name("team"))
    add_service_account(lead, targetUser=member.access_key)
    assert attempt(lead, "remove-user", accessKey=member.access_key)[0] == 403
    assert {entities.request(lead, path)[0] for path in BY_PATH} == {403}


def test_an_administrator_cannot_take_over_root_or_a_key(s3_node: S3Node, entities: Entities) -> None:
    root = s3_node.main
    caller, of_root = add_user(root, allow("admin:*")), add_service_account(root).access_key
    for taken in ("root", root.access_key, s3_node.other.access_key, entities.account, entities.name.upper()):
        assert attempt(caller, "add-user", {"secretKey": SECRET, "status": "enabled"}, accessKey=taken)[0] == 403
        assert attempt(caller, "add-service-account", {"targetUser": taken})[0] == 404
    assert attempt(caller, "update-service-account", {"newSecretKey": SECRET}, accessKey=of_root)[0] == 404


def test_only_keys_in_the_style_of_minio_create_their_own_service_accounts(s3_node: S3Node) -> None:
    user = add_user(s3_node.main, allow("s3:*"))
    add_service_account(user)
    session = user.with_key(user.client("sts").get_session_token()["Credentials"])
    for caller in (session, new_user(s3_node, document(allow("s3:*")))[1]):
        assert attempt(caller, "add-service-account", {})[0] == 403


def test_the_rules_of_minio_apply_only_under_translated_policies(s3_node: S3Node) -> None:
    bucket, lock = name("locked"), {"x-amz-bucket-object-lock-enabled": "True"}
    rights = allow("s3:CreateBucket", "s3:GetObject", resource=f"arn:aws:s3:::{bucket}*")
    statements = rights, allow("s3:ListBucket*", Effect="Deny")
    translated, native = add_user(s3_node.main, *statements), new_user(s3_node, document(*statements))[1]
    assert translated.raw("PUT", f"/{bucket}", headers=lock).status == 403
    for caller, headers in (
        (translated, {}),
        (native, lock),
        (s3_node.add_app("default", ("bucket:create", "*")), lock),
    ):
        assert caller.raw("PUT", f"/{bucket}", headers=headers).status == 200
        assert [bucket.encode() in each.raw("GET", "/").body for each in (translated, native)] == [False, True]
        assert s3_node.main.raw("DELETE", f"/{bucket}").status == 204


def test_invalid_requests_are_rejected_and_change_nothing(s3_node: S3Node, entities: Entities) -> None:
    root, before = s3_node.main, entities.state()
    for fields in (
        {"newStatus": "maybe"},
        {"newSecretKey": "short"},
        {"newDescription": "a\0"},
        {"newExpiration": "2001-01-01T00:00:00Z"},
        {"newExpiration": "soon"},
        {"newPolicy": "{}"},
        {"newPolicy": {"Statements": [allow("s3:GetObject")]}},
        {"newPolicy": policy(allow("s3:GetObject", resource="arn:aws:s3:::a/\ud800"))},
    ):
        assert (
            attempt(root, "update-service-account", {"newName": "x", **fields}, accessKey=entities.account)[0] == 400
        ), fields
    assert attempt(root, "set-bucket-quota", {"quota": -1}, bucket=entities.name)[0] == 400
    assert attempt(root, "set-user-or-group-policy", userOrGroup=entities.name, policyName="readonly,zzz")[0] == 404
    assert root.raw("PUT", "/minio/admin/v3/add-service-account", body=b"{}").status == 400
    assert root.raw("PUT", "/minio/admin/v3/update-group-members", body=b"{}", wire_body=b"[]").status == 403
    assert root.raw("GET", "/minio/admin/v4/info").status == 426
    assert root.raw("POST", "/minio/admin/v3/service").status == 501
    assert entities.state() == before


def test_the_manual_lists_the_rights_of_every_route() -> None:
    lines = (ROOT / "docs/start/minio-tools.md").read_text().splitlines()
    for path, route in BY_PATH.items():
        [row] = [line for line in lines if line.startswith(f"| `{route.method} {path}`")]
        assert row.split("`")[3::2] == [each.removeprefix("admin:") for each in (*route.actions, *route.iam_operations)]
        assert ("(own)" in row) == route.self_service
