"""A node with TLS_DIRECTORY, as its clients and its operator see it."""

from __future__ import annotations

import contextlib
import json
import os
import re
import resource
import signal
import socket
import ssl
import statistics
import subprocess
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import grpc
import httpx
import pytest
import requests
from botocore.exceptions import ClientError
from grpc_health.v1 import health_pb2, health_pb2_grpc

from anvil.client import AnvilError, Client
from benchmarks.bench.process_cost import by_process
from tests.support.bucket_logs import FIELDS, let_logs_in, lines_of
from tests.support.manual.blocks import shell_block
from tests.support.node_process import PRESENT, NodeFailed, running_node
from tests.support.requests import replication
from tests.support.tls import TlsNode, running_tls_node, tls_node
from tests.support.waiting import wait_until

__all__ = ["tls_node"]

MIB = 1 << 20
INSECURE = {"Bool": {"aws:SecureTransport": "false"}}
BELOW_1_3 = {"NumericLessThan": {"s3:TlsVersion": "1.3"}}


def new_bucket(node: TlsNode, *denied: object) -> str:
    """Create a bucket with the object `k`, and deny reads under each of the conditions."""
    s3, name = node.s3(), f"tls-{uuid.uuid4().hex}"
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"content")
    resources = [f"arn:aws:s3:::{name}", f"arn:aws:s3:::{name}/*"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject*", "s3:ListBucket"], "Resource": resources}
    if statements := [{**deny, "Condition": condition} for condition in denied]:
        s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    return name


def served_certificate(node: TlsNode, port: int) -> bytes | None:
    connection = socket.create_connection(("127.0.0.1", port), timeout=60)
    with node.authority.client_context().wrap_socket(connection, server_hostname="localhost") as secured:
        return secured.getpeercert(binary_form=True)


def serves(node: TlsNode, certificate: bytes) -> bool:
    ports = (node.process.port, node.process.admin_port) * 8
    return all(served_certificate(node, port) == certificate for port in ports)


def metric(node: TlsNode, name: str) -> float:
    return float(re.findall(rf"^{name} (.+)", requests.get(f"{node.process.url}/metrics").text, re.MULTILINE)[0])


def administrator(node: TlsNode) -> dict[str, str]:
    credentials = node.process.credentials
    return {"username": credentials["ANVIL_ADMIN_USER"], "password": credentials["ANVIL_ADMIN_PASSWORD"]}


def test_addresses_and_commands_follow_the_scheme(tls_node: TlsNode) -> None:
    process = tls_node.process
    assert process.credentials["AWS_ENDPOINT_URL"] == tls_node.url
    assert process.credentials["ANVIL_ADMIN_URL"] == f"{tls_node.console_url}/admin/"
    wait_until(lambda: "tls.crt for localhost, 127.0.0.1, expires on" in process.log.read_text(), "the banner")
    assert "ready" in process.manage("healthcheck")
    assert "ready" in process.manage("healthcheck", "--url", tls_node.url)
    for url in (tls_node.url, process.url):
        opened = httpx.get(url, headers={"Accept": "text/html"}, verify=tls_node.authority.client_context(), timeout=60)
        assert opened.headers["Location"] == f"{tls_node.console_url}/admin/"


def test_plain_http_is_refused_with_an_explanation_except_for_health_checks(tls_node: TlsNode) -> None:
    process = tls_node.process
    with pytest.raises(ClientError, match=r"InvalidRequest.*requires TLS"):
        tls_node.s3(process.url).list_buckets()
    with Client(process.url, process.access_key, process.secret_key) as client:
        with pytest.raises(AnvilError, match="requires TLS"):
            client.create_bucket("plain")
    for url in (f"{process.url}/access/v1/evaluation", f"http://127.0.0.1:{process.admin_port}/api/v1/token/"):
        refused = requests.post(url, json=administrator(tls_node), headers={"X-Forwarded-Proto": "https"})
        assert (refused.status_code, "requires TLS" in refused.text) == (400, True)
    assert requests.get(f"{process.url}/ready").status_code == 200
    with grpc.insecure_channel(f"127.0.0.1:{process.port}") as channel:
        health = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=60)
    assert health.status == health_pb2.HealthCheckResponse.SERVING


def test_policies_see_the_negotiated_version_in_s3_grpc_and_the_console(tls_node: TlsNode) -> None:
    bucket, process, authority = new_bucket(tls_node, INSECURE, BELOW_1_3), tls_node.process, tls_node.authority
    new = httpx.Client(verify=authority.client_context(), timeout=120)
    old = httpx.Client(verify=authority.client_context(ssl.TLSVersion.TLSv1_2), timeout=120)
    with new, old:
        api = f"{tls_node.console_url}/api/v1"
        token = {"Authorization": f"Token {new.post(f'{api}/token/', json=administrator(tls_node)).json()['token']}"}
        url = new.post(f"{api}/buckets/{bucket}/presign/", json={"key": "k"}, headers=token).json()["url"]
        assert url.startswith(f"{tls_node.url}/{bucket}/k?")
        wait_until(lambda: old.get(url).status_code == 403, "the policy denies TLS 1.2")
        assert new.get(url).content == b"content"
        listing = f"{api}/buckets/{bucket}/objects/"
        wait_until(lambda: old.get(listing, headers=token).status_code == 403, "the policy applies to the console")
        assert new.get(listing, headers=token).json()["objects"][0]["key"] == "k"
    with Client(tls_node.url, process.access_key, process.secret_key, ca_file=authority.file) as client:
        assert client.bucket(bucket).get("k").read() == b"content"


def test_the_console_needs_no_further_option(tls_node: TlsNode) -> None:
    with httpx.Client(
        base_url=tls_node.console_url, verify=tls_node.authority.client_context(), timeout=120
    ) as browser:
        browser.get("/admin/login/")
        fields = {**administrator(tls_node), "csrfmiddlewaretoken": browser.cookies["anvil_csrf"], "next": "/admin/"}
        signed_in = browser.post("/admin/login/", data=fields, headers={"Origin": tls_node.console_url})
        assert signed_in.status_code == 302
        assert {cookie.secure for cookie in browser.cookies.jar} == {True}
        assert f"export AWS_ENDPOINT_URL={tls_node.url}" in browser.get("/admin/").text


def test_an_early_403_reaches_a_client_that_is_still_uploading(tls_node: TlsNode) -> None:
    url = f"{tls_node.url}/{new_bucket(tls_node)}/anonymous"
    refused = requests.put(url, data=bytes(64 * MIB), verify=str(tls_node.authority.file))
    assert (refused.status_code, "AccessDenied" in refused.text) == (403, True)


@pytest.fixture
def many_descriptors() -> Iterator[None]:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 4096)), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.usefixtures("many_descriptors")
@pytest.mark.parametrize(("port_name", "path"), [("port", "/health/live"), ("admin_port", "/admin/")])
def test_a_thousand_silent_connections_do_not_delay_others(tls_node: TlsNode, port_name: str, path: str) -> None:
    port, context = getattr(tls_node.process, port_name), tls_node.authority.client_context()

    def request_seconds() -> float:
        response = httpx.get(f"https://127.0.0.1:{port}{path}", verify=context, timeout=60)
        assert response.status_code < 400
        return response.elapsed.total_seconds()

    before = statistics.median(request_seconds() for _ in range(9))
    with contextlib.ExitStack() as stack:
        for number in range(1000):
            silent = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=60))
            if number % 2:
                silent.sendall(b"\x16\x03\x01")  # The connection stalls in its handshake.
        during = statistics.median(request_seconds() for _ in range(9))
    print(f"Median request: {before * 1000:.1f} ms before, {during * 1000:.1f} ms with silent connections")
    assert during < 10 * before + 0.2


def test_a_certificate_is_replaced_during_a_download(tls_node: TlsNode) -> None:
    s3, bucket, content = tls_node.s3(), new_bucket(tls_node), os.urandom(48 * MIB)
    s3.put_object(Bucket=bucket, Key="large", Body=content)
    download = s3.get_object(Bucket=bucket, Key="large")["Body"]
    first = download.read(MIB)
    expiry = datetime(2100, 1, 1, tzinfo=UTC)
    renewed = tls_node.authority.issue(tls_node.directory, not_after=expiry)
    os.kill(tls_node.process.pid, signal.SIGHUP)
    wait_until(lambda: serves(tls_node, renewed), "new connections get the new certificate")
    assert first + download.read() == content
    name = "anvil_tls_certificate_expiry_timestamp_seconds"
    wait_until(lambda: metric(tls_node, name) == expiry.timestamp(), "the metric has the new expiry")


def test_replication_trusts_the_private_authority_and_keeps_the_tls_version(tls_node: TlsNode, tmp_path: Path) -> None:
    s3, process = tls_node.s3(), tls_node.process
    source, target = new_bucket(tls_node, BELOW_1_3), new_bucket(tls_node)
    for bucket in (source, target):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    (tmp_path / "secret").write_text(process.secret_key)
    remote = ("--tenant-name", "default", "--name", "same", "--url", tls_node.url, "--remote-region", process.region)
    keys = (f"--access-key={process.access_key}", f"--secret-key-file={tmp_path / 'secret'}")
    process.manage("remotes_create", *remote, *keys)
    replication.replicate(s3, source, replication.with_markers(f"arn:minio:replication::same:{target}"))
    s3.put_object(Bucket=source, Key="new", Body=b"replicated")
    replication.wait_for(s3, source, "COMPLETED", "new")
    assert s3.get_object(Bucket=target, Key="new")["Body"].read() == b"replicated"


@pytest.mark.long
def test_access_logs_tell_https_from_http(tmp_path: Path) -> None:
    with running_tls_node(tmp_path, options={"TLS_REQUIRED": "false", "ACCESS_LOG_ROLL_SECONDS": "1"}) as node:
        s3, bucket, target = node.s3(), new_bucket(node), new_bucket(node)
        let_logs_in(s3, target)
        enabled = {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": "log/"}}
        s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=enabled)
        s3.put_object(Bucket=bucket, Key="secure")
        node.s3(node.process.url).put_object(Bucket=bucket, Key="plain")

        def logged() -> dict[str, tuple[str, str]]:
            logs = s3.list_objects_v2(Bucket=target, Prefix="log/").get("Contents", ())
            rows = [dict(zip(FIELDS, line, strict=True)) for log in logs for line in lines_of(s3, target, log["Key"])]
            return {row["key"]: (row["tls"], row["cipher"]) for row in rows}

        wait_until(lambda: {"secure", "plain"} <= logged().keys(), "the log is delivered", pause_seconds=0.5)
        assert (logged()["secure"], logged()["plain"]) == (("TLSv1.3", "TLS_AES_256_GCM_SHA384"), ("-", "-"))


@pytest.mark.long
def test_the_smoke_command_passes(tls_node: TlsNode) -> None:
    rows = json.loads(tls_node.process.manage("smoke", "--format", "json"))
    assert sum(row["state"] == "pass" for row in rows) > 10, rows


@pytest.mark.long
def test_both_schemes_during_a_move_and_reloads_without_a_signal(tmp_path: Path) -> None:
    with running_tls_node(tmp_path, options={"TLS_REQUIRED": "false"}) as node:
        bucket, plain = new_bucket(node, INSECURE), node.s3(node.process.url)
        plain.put_object(Bucket=bucket, Key="k", Body=b"plain")
        with pytest.raises(ClientError, match="AccessDenied"):
            plain.get_object(Bucket=bucket, Key="k")
        assert node.s3().get_object(Bucket=bucket, Key="k")["Body"].read() == b"plain"

        renewed = node.authority.issue(node.directory)
        wait_until(lambda: serves(node, renewed), "the certificate is reloaded", pause_seconds=0.5)
        (node.directory / "tls.key").write_text("")
        wait_until(lambda: metric(node, "anvil_tls_reload_failed") == 1, "the failure is reported", pause_seconds=0.5)
        [worker] = [pid for pid, (name, _) in by_process({node.process.pid}).items() if "worker" in name]
        os.kill(worker, signal.SIGKILL)
        wait_until(lambda: "Worker exited" in node.process.log.read_text(), "the worker is gone")
        assert serves(node, renewed), "the new worker has the last usable certificate"
    with pytest.raises(NodeFailed, match=r"anvil: .*tls\.key contains no private key"):
        with running_node(tmp_path, options={"TLS_DIRECTORY": str(node.directory)}):
            pass


@pytest.mark.long
def test_the_trial_in_the_manual(tmp_path: Path) -> None:
    subprocess.run(["bash", "-ec", shell_block("deploy/tls.md", "openssl req")], cwd=tmp_path, check=True)
    with running_node(tmp_path, workers=1, options={"TLS_DIRECTORY": str(tmp_path / "tls")}) as node:
        script = f'anvil() {{ {" ".join(PRESENT.command())} "$@"; }}\n'
        script += shell_block("deploy/tls.md", "anvil mb", {"anvil-data": node.storage[0]})
        environ = {name: value for name, value in node.environment.items() if name != "TLS_DIRECTORY"}
        assert "photos" in subprocess.check_output(["bash", "-ec", script], cwd=tmp_path, env=environ, text=True)
