"""Runs `anvil server` with MinIO's command line and variables, and uses it with `mc`, boto3 and Anvil's commands."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
import requests
from botocore.exceptions import ClientError

from anvil_durability.databases.postgres import GLOBAL_DATABASE, running_socket_dir, socket_url
from anvil_site.node.start.minio_directories import OWN_DIRECTORIES
from tests.support.minio_style_server import PASSWORD, REGION, USER, Server
from tests.support.node_process import PRESENT
from tests.support.ports import free_ports
from tests.support.postgres import Cluster
from tests.support.programs.other_stores import program
from tests.support.s3_node import App
from tests.support.waiting import wait_until

APPLICATION = {
    "DJANGO_SETTINGS_MODULE": "shop.settings", "PGPORT": "5433", "PGOPTIONS": "-c search_path=shop", "REGION": "eu",
    "PGTARGETSESSIONATTRS": "standby", "JWT_SECRET": "changeme", "LOG_LEVEL": "warn", "STORAGE_PATH": "/app/uploads",
    "ENV_FILE": ".env", "PROMETHEUS_MULTIPROC_DIR": "/app/metrics", "PSYCOPG_IMPL": "c", "LC_ALL": "xx_XX.UTF-8",
    "SSLKEYLOGFILE": "/app/keys", "SSL_CERT_FILE": "/app/ca.pem", "OTEL_PROPAGATORS": "xray", "TZ": "Asia/Shanghai",
}  # fmt: skip
"""An application's variables, which the node and its commands must ignore."""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = Server(tmp_path_factory.mktemp("s"), "d{1...2}")
    server.environment |= APPLICATION
    for name in ("made", "logs"):
        (server.directory / "d1" / name).mkdir(parents=True)
    with server.running():
        yield server


def test_mc_sees_a_ready_node_with_its_default_buckets(server: Server) -> None:
    names = {bucket["Name"] for bucket in server.s3().list_buckets()["Buckets"]}
    assert names - {"minio"} == {"private", "download", "upload", "public", "made", "logs"}
    assert {path.name.partition(".")[0] for path in server.directory.glob("d?/*/")} <= OWN_DIRECTORIES
    server.run(program("mc"), "alias", "set", "node", server.url, USER, PASSWORD)
    assert "is ready" in server.run(program("mc"), "ready", "node")
    assert [server.health(path) for path in ("live", "cluster/read", "cluster?maintenance=true")] == [200, 200, 412]
    for name, statuses in {
        "private": (403, 403),
        "download": (200, 403),
        "upload": (403, 200),
        "public": (200, 200),
    }.items():
        assert f"is `{name}`" in server.run(program("mc"), "anonymous", "get", f"node/{name}")
        server.s3().put_object(Bucket=name, Key="a", Body=b"a")
        url = f"{server.url}/{name}/a"
        assert (requests.get(url).status_code, requests.put(url, b"b").status_code) == statuses


def test_a_configured_region_is_enforced(server: Server) -> None:
    assert App(server.url, "us-west-1", USER, PASSWORD).raw("GET", "/").status == 400


def test_a_bucket_policy_in_minios_spelling_takes_effect(server: Server) -> None:
    s3, url = server.s3(), f"{server.url}/logs/a"
    s3.put_object(Bucket="logs", Key="a", Body=b"a")
    assert requests.get(url).status_code == 403
    read = {"effect": "Allow", "principal": "*", "action": ["s3:GetObject"], "resource": ["arn:aws:s3:::logs/*"]}
    s3.put_bucket_policy(
        Bucket="logs", Policy="\n" + json.dumps({"ID": "", "version": "2012-10-17", "statement": [read]})
    )
    assert requests.get(url).content == b"a"


def test_the_root_user_is_a_super_admin(server: Server) -> None:
    token = requests.post(f"{server.console}/api/v1/token/", json={"username": USER, "password": PASSWORD}).json()
    users = requests.get(f"{server.console}/api/v1/users/", headers={"Authorization": f"Token {token['token']}"}).json()
    assert [(user["username"], user["role"]) for user in users["results"]] == [(USER, "SuperAdmin")]


def test_commands_find_the_node_and_its_password(server: Server) -> None:
    assert '"ready"' in server.run(*PRESENT.command("healthcheck"))
    assert "made/" in server.run(*PRESENT.command("ls"))
    assert "made" in server.run(*PRESENT.command("admin", "buckets", "list"))
    assert server.run("sh", "-c", '. d1/credentials.env; printf %s "$AWS_SECRET_ACCESS_KEY"') == PASSWORD


def test_an_existing_bucket_named_minio_keeps_working(server: Server) -> None:
    s3, location = server.s3(), {"LocationConstraint": REGION}
    assert REGION in server.run(*PRESENT.command("admin", "buckets", "create", "earlier"))
    socket_dir = running_socket_dir(server.directory / "d1/postgres")
    assert socket_dir is not None
    with pytest.raises(ClientError, match="InvalidBucketName"):
        s3.create_bucket(Bucket="minio", CreateBucketConfiguration=location)
    with psycopg.connect(socket_url(socket_dir, GLOBAL_DATABASE)) as connection:
        connection.execute("UPDATE control_bucket SET name = 'minio' WHERE name = 'earlier'")
        connection.execute("NOTIFY anvil_invalidate, 'bucket:minio'")
    with pytest.raises(ClientError, match="BucketAlreadyOwnedByYou"):
        s3.create_bucket(Bucket="minio", CreateBucketConfiguration=location)
    name = {"Bucket": "minio", "Key": "health/live"}
    s3.put_object(**name, Body=b"mine")
    assert s3.get_object(**name)["Body"].read() == b"mine"
    assert requests.get(s3.generate_presigned_url("get_object", name)).content == b"mine"
    assert server.health("live") == 200


def test_a_directory_of_minio_is_refused_and_unchanged(tmp_path: Path) -> None:
    server = Server(tmp_path)
    for name in (".minio.sys", "logs"):
        (tmp_path / "d1" / name).mkdir(parents=True)
    assert "anvil import minio" in server.run(*PRESENT.command(*server.arguments), status=1)
    assert sorted(os.listdir(tmp_path / "d1")) == [".minio.sys", "logs"]


@pytest.mark.long
def test_a_restart_replaces_the_root_user_and_leaves_buckets_alone(tmp_path_factory: pytest.TempPathFactory) -> None:
    server = Server(tmp_path_factory.mktemp("s"))
    with server.running():
        server.s3().delete_bucket_policy(Bucket="public")
        server.run(*PRESENT.command("admin", "tenants", "create", "acme"))
        server.run(*PRESENT.command("admin", "buckets", "create", "theirs", "--tenant-name", "acme"))
    with server.running(
        MINIO_ROOT_USER="new",
        MINIO_ROOT_PASSWORD="password",
        MINIO_DEFAULT_BUCKETS="theirs:public,public:public",
        MINIO_REGION="asia",
    ):
        assert App(server.url, "asia", "new", "password").raw("GET", "/").status == 200
        assert "another tenant owns" in (server.directory / "log").read_text()
        with pytest.raises(ClientError, match="InvalidAccessKeyId"):
            server.s3().list_buckets()
        assert len(server.s3("new", "password").list_buckets()["Buckets"]) == 4
        assert "public/" in server.run(*PRESENT.command("ls"))
        assert {requests.get(f"{server.url}/{name}").status_code for name in ("public", "theirs")} == {403}


@pytest.mark.long
def test_cluster_health_follows_the_nodes(tmp_path_factory: pytest.TempPathFactory, postgres_cluster: Cluster) -> None:
    shared = {name: os.urandom(32).hex() for name in ("JWT_SECRET", "CLUSTER_SECRET", "ANVIL_SECRET_ENCRYPTION_KEY")}
    shared |= {f"{name.upper()}_DATABASE_URL": postgres_cluster.create(f"mh_{name}") for name in ("global", "regional")}
    shared |= {"ENABLE_MDNS": "false", "MIN_PROFILE": "1+1"}
    servers = [Server(tmp_path_factory.mktemp("s")) for _ in range(3)]
    first = servers[0]

    def expect(*statuses: int) -> None:
        paths = ("cluster", "cluster/read", "cluster?maintenance=true")
        wait_until(lambda: tuple(map(first.health, paths)) == statuses, f"{statuses}", 120, pause_seconds=0.5)

    with ExitStack() as one, ExitStack() as two, ExitStack() as three:
        for stack, server, port in zip((one, two, three), servers, free_ports(3), strict=True):
            stack.enter_context(server.running(**shared, CLUSTER_LISTEN_ADDR=f"/ip4/127.0.0.1/udp/{port}/quic-v1"))
        expect(200, 200, 200)
        first.s3().put_object(Bucket="private", Key="large", Body=os.urandom(1 << 20))
        three.close()
        expect(200, 200, 412)
        two.close()
        expect(503, 503, 412)
        assert first.health("ready") == 200
