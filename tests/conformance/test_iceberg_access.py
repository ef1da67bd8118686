"""Authentication, authorization and vended credentials of the Iceberg catalog."""

from __future__ import annotations

import json
import subprocess
from dataclasses import replace
from typing import Any

import grpc
import pytest

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.support.iceberg import ORDERS, SCHEMA, TABLES, Catalog, append, identifier, path_of
from tests.support.identities import allow, document, new_user, settles
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until


@pytest.fixture
def catalog(s3_node: S3Node, bucket: str) -> Catalog:
    return Catalog(s3_node.main, bucket)


def reach(app: App, table: Any) -> list[str]:
    """Return what the app can do with the table's files."""
    folder = path_of(table["metadata"]["location"])
    _, bucket, prefix = folder.split("/", 2)
    replies = {
        "read": app.raw("GET", path_of(table["metadata-location"])),
        "list": app.raw("GET", f"/{bucket}", f"list-type=2&prefix={prefix}/"),
        "write": app.raw("PUT", f"{folder}/data/file"),
        "delete": app.raw("DELETE", f"{folder}/data/file"),
    }
    return [name for name, reply in replies.items() if reply.status != 403]


def test_only_a_valid_key_or_catalog_token_is_accepted(catalog: Catalog, s3_node: S3Node) -> None:
    app = catalog.app
    assert catalog.with_token().call("GET", "namespaces") == {"namespaces": []}
    for overrides, code in (
        ({"client_secret": "wrong"}, "invalid_client"),
        ({"client_id": "\0"}, "invalid_request"),
        ({"grant_type": "password"}, "unsupported_grant_type"),
    ):
        assert json.loads(catalog.request_token(**overrides).body)["error"] == code
    with grpc.insecure_channel(app.url.removeprefix("http://")) as channel:
        request = auth_pb2.GetAccessTokenRequest(client_id=app.access_key, client_secret=app.secret_key)
        native = auth_pb2_grpc.AuthServiceStub(channel).GetAccessToken(request).access_token
    strangers = [replace(catalog, app=each) for each in (s3_node.nobody, replace(app, secret_key="wrong"))]
    for client in (catalog.with_token(native), catalog.with_token("junk"), *strangers):
        assert client.error("GET", "namespaces").startswith("401")


def test_other_tenants_and_apps_without_rights_can_do_nothing(catalog: Catalog, s3_node: S3Node) -> None:
    table = catalog.create()
    requests = (
        *(("GET", path) for path in ("namespaces", "namespaces/sales", TABLES, ORDERS, f"{ORDERS}/credentials")),
        *((method, path) for method in ("HEAD", "DELETE") for path in ("namespaces/sales", ORDERS, f"{TABLES}/absent")),
        ("POST", "namespaces", {"namespace": ["new"]}),
        ("POST", "namespaces/sales/properties", {}),
        ("POST", "namespaces/sales/register", {"name": "new", "metadata-location": table["metadata-location"]}),
        ("POST", TABLES, {"name": "new", "schema": SCHEMA, "stage-create": True}),
        ("POST", ORDERS, append(table)),
        ("POST", "transactions/commit", {"table-changes": [append(table) | {"identifier": identifier("orders")}]}),
        ("POST", "tables/rename", {"source": identifier("orders"), "destination": identifier("new")}),
    )
    for app in (s3_node.other, s3_node.add_app("default", ("*", f"{catalog.bucket}/elsewhere/*"))):
        assert [each for each in requests if replace(catalog, app=app).send(*each).status != 403] == []
    assert ":default:" not in replace(catalog, app=s3_node.other).error("GET", ORDERS)


@pytest.mark.long
def test_a_refused_call_is_explained_by_its_request_id(catalog: Catalog, s3_node: S3Node) -> None:
    catalog.create()
    _, user = new_user(s3_node, document(allow("s3tables:*")))
    request_id = replace(catalog, app=user).send("GET", ORDERS).headers["x-amz-request-id"]
    node = s3_node.process
    command = node.software.command("policy", "explain", "--request-id", request_id)
    output = wait_until(
        lambda: (
            subprocess.run(
                command, env=node.environment, capture_output=True, text=True, check=False, timeout=60
            ).stdout
        ),
        "the denial is recorded",
    )
    assert "/table/sales/orders" in output and "also needs s3:GetObject" in output


def test_vended_credentials_reach_only_their_table(catalog: Catalog, s3: Any) -> None:
    table, other = (catalog.create(name, location=f"s3://{catalog.bucket}/{name}") for name in ("orders", "orders2"))
    arn = f"arn:aws:s3:::{catalog.bucket}"
    public = document(allow("s3:*", resource=[arn, f"{arn}/*"], Principal="*"))
    s3.put_bucket_policy(Bucket=catalog.bucket, Policy=public)
    settles(App(catalog.app.url, catalog.app.region), "GET", f"/{catalog.bucket}", 200)
    for app in map(catalog.vended, (table, catalog.with_token().call("GET", f"{ORDERS}/credentials"))):
        assert (reach(app, table), reach(app, other)) == (["read", "list", "write", "delete"], [])
        assert [app.raw("GET", path).status for path in ("/", f"/{catalog.bucket}")] == [403, 403]
        assert replace(catalog, app=app).error("GET", f"{ORDERS}/credentials").startswith("403")
        assert refusal(app.client("sts").get_session_token)[0] == 403
        assert refusal(app.client("iam").create_access_key)[0] == 403


def test_a_policy_names_tables_and_limits_their_credentials(catalog: Catalog, s3_node: S3Node) -> None:
    table, _ = catalog.create(), catalog.create("salaries")
    arn = f"arn:aws:s3tables:{catalog.app.region}:default:bucket/{catalog.bucket}/table/sales"
    deny = allow("s3tables:*", resource=f"{arn}/salaries", Effect="Deny")
    _, user = new_user(s3_node, document(allow("s3:*"), allow("s3tables:Get*", resource=f"{arn}/*"), deny))
    reader = replace(catalog, app=user).with_token()
    assert reach(reader.vended(reader.call("GET", ORDERS)), table) == ["read", "list"]
    assert "s3tables:PutTableData" in reader.error("POST", ORDERS, append(table))
    assert reader.error("GET", f"{TABLES}/salaries").startswith("403")


def test_grants_to_read_a_bucket_allow_reading_its_tables(catalog: Catalog, s3_node: S3Node) -> None:
    table = catalog.create()
    app = s3_node.add_app("default", ("bucket:list", catalog.bucket), ("object:read", f"{catalog.bucket}/*"))
    reader = replace(catalog, app=app)
    assert reader.call("GET", TABLES)["identifiers"] == [identifier("orders")]
    assert reach(reader.vended(reader.call("GET", ORDERS)), table) == ["read", "list"]
    assert reader.send("POST", ORDERS, append(table)).status == reader.send("DELETE", ORDERS).status == 403


def test_credentials_keep_the_policy_and_expiry_of_the_callers_session(catalog: Catalog) -> None:
    table, other = catalog.create(), catalog.create("other")
    policy = document(allow("s3tables:*", "s3:GetObject", "s3:PutObject"))
    issued = catalog.app.client("sts").get_federation_token(Name="job", Policy=policy, DurationSeconds=900)[
        "Credentials"
    ]
    loaded = replace(catalog, app=catalog.app.with_key(issued)).call("GET", ORDERS)
    assert [reach(catalog.vended(loaded), each) for each in (table, other)] == [["read", "write"], []]
    assert int(loaded["config"]["s3.session-token-expires-at-ms"]) == issued["Expiration"].timestamp() * 1000
