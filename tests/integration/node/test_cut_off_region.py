"""A region whose link to the global database is cut keeps serving, and nothing that was revoked comes back."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from authzed.api.v1 import CheckPermissionResponse, InsecureClient
from botocore.exceptions import ClientError

from control.global_copy.transfer import REMAINING_SECONDS
from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_database_identity import LARGE, SECRETS, add_tenant, keys
from tests.support.first_app import app_of
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster, Databases
from tests.support.programs.wide_area_link import WideAreaLink, wide_area_link
from tests.support.relation_requests import RELATION_METHODS, SCHEMA, relation_request_of
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

ROOT = {"ROOT_USER": "operator", "ROOT_PASSWORD": "a password of the root user"}
DENIED = (403, "InvalidAccessKeyId")


@dataclass
class Sites:
    home: Node
    europe: Node
    options: dict[str, str]
    """The options of europe."""
    link: WideAreaLink
    acme: dict[str, str]

    def new_key(self, user: str) -> dict[str, str]:
        iam = app_of(self.home, self.acme).client("iam")
        iam.create_user(UserName=user)
        iam.put_user_policy(UserName=user, PolicyName="all", PolicyDocument=document(allow("s3:*")))
        key = iam.create_access_key(UserName=user)["AccessKey"]
        return {"client_id": key["AccessKeyId"], "client_secret": key["SecretAccessKey"]}

    def in_europe(self, statement: str) -> list[Any]:
        with psycopg.connect(self.options["REGIONAL_DATABASE_URL"]) as connection:
            return connection.execute(statement).fetchall()


def usable_seconds(regional_url: str) -> float:
    with psycopg.connect(regional_url) as connection:
        [(seconds,)] = connection.execute(REMAINING_SECONDS)
    return float(seconds)


def await_copy(node: Node) -> None:
    pattern = rb'anvil_global_copy_timestamp_seconds\{region="[\w-]+"\} [1-9]'
    wait_until(lambda: re.search(pattern, node.get("/metrics")[1]), "the region has a copy")


def await_return(node: Node) -> None:
    wait_until(lambda: node.get("/admin/login/", url=console_url(node))[0] == 200, "the console opens again")


def console_url(node: Node) -> str:
    return str(node.description["admin_url"]).removesuffix("/admin/")


def works(app: App) -> bool:
    try:
        app.s3().list_buckets()
    except ClientError as error:
        assert error.response["Error"]["Code"] == DENIED[1]
        return False
    return True


@pytest.fixture
def sites(postgres_cluster: Cluster, databases: Databases, start_node: StartNode, tmp_path: Path) -> Iterator[Sites]:
    shared = {**SECRETS, **ROOT, "GLOBAL_DATABASE_URL": databases.global_url}
    home = start_node("home", {**shared, "REGIONAL_DATABASE_URL": databases.regional_url, "REGION": "us-east-1"})
    home.wait_ready()
    with postgres_cluster.databases() as own, wide_area_link(databases.global_url) as link:
        options = shared | {
            "GLOBAL_DATABASE_URL": link.url,
            "REGIONAL_DATABASE_URL": own.regional_url,
            "REGION": "europe",
            "DEFAULT_BUCKETS": "static:download",
            "STORAGE_PATH": ",".join(str(tmp_path / name) for name in ("europe", "second", "third")),
        }
        europe = start_node("europe", options)
        acme = add_tenant(home, "acme")
        europe.wait_ready()
        assert usable_seconds(own.regional_url) > 0, "a node that is ready survives a cut"
        yield Sites(home, europe, options, link, acme)


def test_a_region_serves_through_a_cut_and_a_restart(sites: Sites, start_node: StartNode) -> None:
    home, europe, link = sites.home, sites.europe, sites.link
    unused, leaked, local = map(sites.new_key, ("unused", "leaked", "local"))
    s3 = app_of(europe, sites.acme).s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="before", Body=LARGE)

    link.cut()
    assert app_of(europe, unused).s3().get_object(Bucket="photos", Key="before")["Body"].read() == LARGE
    s3.put_object(Bucket="photos", Key="during", Body=LARGE)
    assert europe.get("/ready")[0] == 200
    session = app_of(europe, unused).client("sts").get_session_token()["Credentials"]
    assert keys(app_of(europe, unused).with_key(session).s3(), "photos") == ["before", "during"]
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*cut off from the global database"):
        s3.create_bucket(Bucket="new")
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*cut off from the global database"):
        app_of(europe, sites.acme).client("iam").create_user(UserName="new")
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    lock = {"Bucket": "photos", "ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}}
    assert refusal(s3.put_object_lock_configuration, **lock)[0] == 503
    assert refusal(s3.get_object_lock_configuration, Bucket="photos")[0] == 404
    for path in ("/admin/", "/api/v1/tenants/"):
        status, page = europe.get(path, url=console_url(europe))
        assert (status, b"cut off from the global database" in page) == (503, True)

    for _ in range(2):  # A second run changes nothing, and must not claim success either.
        revoked = home.command("credentials_disable", leaked["client_id"], check=False)
        assert (revoked.returncode, "The region europe has not confirmed" in revoked.stderr) == (1, True)
    assert (works(app_of(home, leaked)), works(app_of(europe, leaked))) == (False, True)
    [*_, flag, _] = shell_block("deploy/regions.md", "credentials disable").split()
    disabled = europe.command("credentials_disable", flag, local["client_id"], check=False)
    assert (disabled.returncode, "in effect in this region only" in disabled.stderr) == (1, True)
    wait_until(lambda: not works(app_of(europe, local)), "the key is disabled")

    assert europe.stop() == 0
    europe = start_node("europe", sites.options)
    europe.wait_ready()
    assert app_of(europe, unused).s3().get_object(Bucket="photos", Key="during")["Body"].read() == LARGE
    assert not works(app_of(europe, local))
    App(europe.description["api_url"], "europe", *ROOT.values()).s3().get_bucket_policy(Bucket="static")

    link.restore()
    await_return(europe)
    assert [works(app_of(europe, key)) for key in (unused, leaked, local)] == [True, False, False]
    wait_until(lambda: not works(app_of(home, local)), "the other region has disabled the key too")
    home.command("credentials_disable", leaked["client_id"])
    entries = json.loads(home.command("audit_list", "--action", "credential.update", "--format", "json").stdout)
    assert sorted(entry["after"]["access_key"] for entry in entries) == sorted(
        key["client_id"] for key in (leaked, local)
    )
    app_of(europe, sites.acme).s3().create_bucket(Bucket="new")


@pytest.mark.long
def test_a_revocation_that_a_request_has_met_survives_the_cut(sites: Sites) -> None:
    key = sites.new_key("leaked")
    in_europe = app_of(sites.europe, key)
    assert works(in_europe)
    steward = sites.europe.children()["anvil-steward"]
    os.kill(steward, signal.SIGSTOP)  # Nothing but the request can now update the copy.
    try:
        iam = app_of(sites.home, sites.acme).client("iam")
        iam.delete_access_key(UserName="leaked", AccessKeyId=key["client_id"])
        wait_until(lambda: not works(in_europe), "the revocation has arrived")
        sites.link.cut()
        assert works(app_of(sites.europe, sites.acme))
        assert refusal(app_of(sites.europe, sites.acme).s3().create_bucket, Bucket="new")[0] == 503
        assert not works(in_europe)
    finally:
        os.kill(steward, signal.SIGCONT)


@pytest.mark.long
def test_what_an_operator_sees_and_can_do_during_a_cut(sites: Sites, tmp_path: Path) -> None:
    home, europe, link = sites.home, sites.europe, sites.link
    key = sites.new_key("leaked")
    credentials = json.dumps({"username": ROOT["ROOT_USER"], "password": ROOT["ROOT_PASSWORD"]}).encode()

    def post(path: str, body: bytes, method: str = "POST", **headers: str) -> Any:
        headers["Content-Type"] = "application/json"
        request = urllib.request.Request(f"{console_url(home)}/api/v1/{path}", body, headers, method=method)
        with urllib.request.urlopen(request) as reply:
            return json.load(reply), reply.headers["X-Anvil-Unreached-Regions"]

    token = {"Authorization": f"Token {post('token/', credentials)[0]['token']}"}
    (schema := tmp_path / "schema.zed").write_text(SCHEMA)
    home.command("relation_schema", "--tenant-name", "acme", str(schema))
    home.command("relation_add", "--tenant-name", "acme", "folder:secret#reader@user:ann")
    home.command("credentials_disable", key["client_id"])
    link.cut()
    assert post("tenants/acme/", b'{"bucket_limit": 7}', "PATCH", **token)[1] == "europe"
    status = europe.command("cluster_status", check=False)
    assert (status.returncode, "This region is cut off" in status.stdout) == (1, True)
    listed = europe.command("tenants_list")
    assert ("acme" in listed.stdout, "It uses its copy" in listed.stderr) == (True, True)
    for refused in (["credentials_enable", key["client_id"]], ["tenants_create", "globex"], ["audit_list"]):
        result = europe.command(*refused, check=False)
        assert (result.returncode, "cut off from the global database" in result.stderr) == (1, True)
    assert not works(app_of(europe, key))
    home.command("credentials_enable", key["client_id"])
    assert "this region only" in europe.command("credentials_disable", key["client_id"], check=False).stderr
    spicedb = InsecureClient(europe.description["api_address"], "{client_id}:{client_secret}".format(**sites.acme))
    checked = spicedb.CheckPermission(relation_request_of(RELATION_METHODS["CheckPermission"]))
    assert checked.permissionship == CheckPermissionResponse.PERMISSIONSHIP_HAS_PERMISSION

    sites.in_europe("UPDATE global_copy SET expires_at = now() RETURNING id")
    wait_until(lambda: europe.get("/ready")[0] == 503, "the copy has expired")
    s3 = app_of(europe, sites.acme).s3()
    wait_until(lambda: b"copy has expired" in app_of(europe, sites.acme).raw("GET", "/").body, "requests are refused")
    link.restore()
    await_return(europe)
    s3.create_bucket(Bucket="photos")
    assert not works(app_of(europe, key))
    await_copy(europe)


@pytest.mark.long
def test_a_restart_draws_no_conclusions_from_a_copy_that_lags(sites: Sites, start_node: StartNode) -> None:
    s3 = app_of(sites.europe, sites.acme).s3()
    s3.create_bucket(Bucket="deleted")
    assert keys(s3, "deleted") == []
    sites.europe.kill()
    sites.europe.command("buckets_delete", "deleted")
    sites.europe.command("buckets_create", "new", "--tenant-name", "acme")
    sites.link.cut()
    europe = start_node("europe", sites.options)
    europe.wait_ready()
    s3 = app_of(europe, sites.acme).s3()
    assert refusal(s3.put_object, Bucket="deleted", Key="k", Body=LARGE) == (404, "NoSuchBucket")
    sites.link.restore()
    await_return(europe)
    wait_until(lambda: [each["Name"] for each in s3.list_buckets()["Buckets"]] == ["new"], "the region is current")


@pytest.mark.long
def test_a_drive_is_lost_during_a_cut(sites: Sites, start_node: StartNode, tmp_path: Path) -> None:
    s3 = app_of(sites.europe, sites.acme).s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=LARGE)
    sites.link.cut()
    shutil.rmtree(tmp_path / "third")
    wait_until(lambda: sites.in_europe("SELECT 1 FROM control_store WHERE fault <> ''"), "the loss is recorded")
    assert s3.get_object(Bucket="photos", Key="k")["Body"].read() == LARGE
    assert sites.europe.stop() == 0

    changed = start_node("europe", sites.options | {"ROOT_PASSWORD": "another password of the root user"})
    assert changed.process.wait(200) == 1
    assert "Undo the change, or start it later" in changed.log_text()
    sites.link.restore()
    start_node("europe", sites.options).wait_ready()
    assert "europe has lost 1 of 3 drives" in sites.home.command("cluster_status", check=False).stdout
