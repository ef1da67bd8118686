"""MinIO's monitoring commands and metrics work, for the operator only, and traces name the sender."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import jwt
import pytest
import requests
import yaml

from tests.support.crashes.drive_node import drive_node
from tests.support.identities import allow, document, new_user
from tests.support.minio_admin import add_user, admin, attempt
from tests.support.programs.mc_admin import McAdmin, following
from tests.support.remote_tiers import rest
from tests.support.s3_node import App, S3Node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


@pytest.fixture
def mc(s3_node: S3Node, tmp_path: Path) -> McAdmin:
    return McAdmin(s3_node.main, tmp_path)


def until_traced(output: Callable[[], str], path: str, *senders: App) -> None:
    wait_until(lambda: [sender.raw("GET", path) for sender in senders] and path in output(), f"{path} is traced")


def test_info_lists_the_drives_only_to_the_operator(s3_node: S3Node, mc: McAdmin, tmp_path: Path) -> None:
    assert "6 drives online, 0 drives offline, EC:2" in mc.run("info", "s")
    [server] = json.loads(mc.run("info", "--json", "s"))["info"]["servers"]
    assert [Path(drive["path"]) for drive in server["drives"]] == list(s3_node.process.storage)
    assert f"{s3_node.process.storage[5]} : OK" in mc.run("heal", "--verbose", "--all-drives", "s")
    assert "drives" not in admin(s3_node.other, "info")["servers"][0]
    _, auditor = new_user(s3_node, document(allow("iam:Get*")))
    assert "drives" not in admin(auditor, "info")["servers"][0]
    monitor = add_user(s3_node.main, {"Effect": "Allow", "Action": ["admin:ServerInfo"]})
    assert "drives" in admin(monitor, "info")["servers"][0]
    assert "OPERATOR_TENANT" in McAdmin(s3_node.other, tmp_path).run("heal", "s")
    assert "The logs concern all tenants" in mc.run("logs", "s")


def test_metrics_need_the_token_of_a_permitted_user(s3_node: S3Node, tmp_path: Path) -> None:
    def status(token: str) -> int:
        url = f"{s3_node.main.url}/minio/v2/metrics/cluster"
        return requests.get(url, headers={"Authorization": f"Bearer {token}"} if token else {}, timeout=60).status_code

    def token_of(app: App) -> str:
        generated = McAdmin(app, tmp_path).run("prometheus", "generate", "s")
        return str(yaml.safe_load(generated[generated.index("scrape_configs") :])["scrape_configs"][0]["bearer_token"])

    root, scrape = s3_node.main, {"Effect": "Allow", "Action": ["admin:Prometheus"]}
    assert status(token_of(add_user(root, scrape))) == 200
    refused = (
        s3_node.other,
        replace(root, secret_key="wrong secret"),
        add_user(root),
        add_user(root, scrape, scrape | {"Effect": "Deny"}),
    )
    unsigned = [
        jwt.encode({"sub": key, "iss": "prometheus", "exp": 1 << 33}, None, "none") for key in (root.access_key, "\0")
    ]
    assert {status(token) for token in ("", "a.b.c", *unsigned, *map(token_of, refused))} == {403}


def test_metrics_have_minios_names(s3_node: S3Node, mc: McAdmin, bucket: str) -> None:
    s3_node.other.raw("PUT", f"/{bucket}-other")
    s3_node.other.raw("PUT", f"/{bucket}-other/key", body=b"123")
    s3_node.main.raw("PUT", f"/{bucket}/key", body=b"12345")
    for arguments, pattern in (
        (["cluster"], r'minio_s3_requests_total\{api="putobject",server=".*"\} [1-9]'),
        (["node"], r'minio_node_drive_latency_us\{api="storage.ReadFile",drive=".*/d6"'),
        (["cluster", "--api-version", "v3"], r'minio_cluster_erasure_set_health\{pool_id="0",set_id="0"\} 1'),
        (["bucket"], rf'minio_bucket_usage_total_bytes\{{bucket="{bucket}".*\}} 5'),
    ):
        wait_until(lambda: re.search(pattern, mc.run("prometheus", "metrics", "s", *arguments)), pattern)  # noqa: B023
    assert f"{bucket}-other" not in mc.run("prometheus", "metrics", "s", "bucket")


def test_a_trace_omits_other_tenants_and_ends_with_the_permission(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    user = add_user(s3_node.main, {"Effect": "Allow", "Action": ["admin:ServerTrace"]})
    stranger = replace(s3_node.main, access_key="NOSUCHKEY")
    with McAdmin(user, tmp_path).follow("trace", "-e", "-v", "s") as output:
        for name in ("first", "second"):
            for sender in (s3_node.other, replace(s3_node.other, secret_key="wrong")):
                sender.raw("GET", "/elsewhere/private")
            replace(s3_node.other, access_key="private-secret-as-key").raw("GET", "/")
            until_traced(output, f"/{bucket}/{name}", stranger)
        assert "Credential=NOSUCHKEY" in output() and "s3.GetObject" in output()
        assert "private" not in output()
        admin(s3_node.main, "idp/builtin/policy/detach", {"user": user.access_key, "policies": [user.access_key]})
        wait_until(lambda: "Unable to listen" in output(), "the trace ends")


def test_anvil_trace_finds_an_app_whose_signature_is_wrong(s3_node: S3Node) -> None:
    user, node = replace(add_user(s3_node.main), secret_key="wrong"), s3_node.process
    command = node.software.command("trace", "--app", f"default/{user.access_key}", "--client", "127.0.0.0/8")
    with following(command, node.environment) as output:
        for path in ("/bucket/first", "/bucket/second"):
            user.raw("GET", "/bucket/far", headers={"x-forwarded-for": "192.0.2.7"})
            until_traced(output, path, s3_node.main, user)
        expected = f"SignatureDoesNotMatch  client=127.0.0.1  app=default/{user.access_key}  key={user.access_key}"
        assert all(expected in line for line in output().splitlines() if "/bucket/" in line)


def test_deleting_the_other_tenants_opens_neither_logs_nor_tiers(tmp_path: Path) -> None:
    with drive_node(tmp_path / "node", 1, {}) as node:
        node.start()
        assert attempt(node.app, "tier")[0] == 200
        assert rest(node, "POST", "tenants/", name="customer").status_code == 201
        assert rest(node, "DELETE", "tenants/customer/").status_code == 204
        assert attempt(node.app, "tier")[0] == 403
        assert "The logs concern all tenants" in McAdmin(node.app, tmp_path).run("logs", "s")
