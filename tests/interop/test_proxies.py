"""S3 and gRPC, apart and mixed, over TLS through Traefik, and through Caddy and nginx with the files of deploy/."""

from __future__ import annotations

import gzip
import http.client
import json
import os
import ssl
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import boto3
import grpc
import httpx
import pytest
from botocore.config import Config
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc, objects_pb2, objects_pb2_grpc
from tests.support.bucket_policies import hold_policy, statement
from tests.support.node_process import ROOT, RunningNode, running_node
from tests.support.ports import free_ports
from tests.support.programs.caddy import caddy as plain_caddy
from tests.support.programs.certificates import make_certificate
from tests.support.programs.foreign_programs import Program, accepts, installed, running
from tests.support.programs.other_stores import program as other_program
from tests.support.s3_node import App, S3Node, refusal, signed_headers
from tests.support.waiting import wait_until

AWKWARD_KEYS = ("a//b", "x y+z/ü%2F", "dots/../up", "tail/")
ODD_METADATA = {"my_name": "a", "my.name": "b"}


@dataclass(frozen=True, slots=True)
class Proxy:
    """A TLS front: where it is and the certificate to trust."""

    port: int
    authority: Path
    program: Program

    @property
    def url(self) -> str:
        return f"https://localhost:{self.port}"

    def get(self, path: str) -> int:
        with urllib.request.urlopen(f"{self.url}{path}", context=self.tls(), timeout=60) as reply:
            return int(reply.status)

    def tls(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=str(self.authority))

    def s3(self, node: RunningNode) -> Any:
        return boto3.client(
            "s3",
            endpoint_url=self.url,
            verify=str(self.authority),
            region_name=node.region,
            aws_access_key_id=node.access_key,
            aws_secret_access_key=node.secret_key,
            config=Config(retries={"total_max_attempts": 1}, max_pool_connections=16),
        )

    def channel(self) -> grpc.Channel:
        return grpc.secure_channel(f"localhost:{self.port}", grpc.ssl_channel_credentials(self.authority.read_bytes()))


@contextmanager
def caddy(node: RunningNode, folder: Path) -> Iterator[Proxy]:
    """With the two lines that name metadata, which each operator fills in."""
    text = (ROOT / "deploy" / "caddy" / "Caddyfile").read_text()
    for name in ("expected_underscore_headers", "expected_dot_headers"):
        assert f"# {name} x-amz-meta-my" in text
        text = text.replace(f"# {name}", name)
    configuration = folder / "Caddyfile"
    configuration.write_text(text)
    with caddy_with(configuration, node.port, folder) as proxy:
        wait_until(lambda: has_certificate(proxy), "Caddy has signed its own certificate")
        yield proxy


@contextmanager
def caddy_with(configuration: Path, upstream: int, folder: Path, port: int = 0) -> Iterator[Proxy]:
    """With a certificate of its own authority."""
    free, http_port, admin_port = free_ports(3)
    port = port or free
    program = Path(sys.executable).with_name("caddy")
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "XDG_DATA_HOME": str(folder),
        "ANVIL_SITE": f"https://localhost:{port}",
        "ANVIL_HTTP_PORT": str(http_port),
        "ANVIL_CADDY_ADMIN": f"localhost:{admin_port}",
        "ANVIL_UPSTREAMS": f"h2c://127.0.0.1:{upstream}",
    }
    authority = folder / "caddy" / "pki" / "authorities" / "local" / "root.crt"
    command = [str(program), "run", "--config", str(configuration), "--adapter", "caddyfile"]
    with running(command, environment, folder / "log", lambda: authority.exists() and accepts(port)) as program:
        yield Proxy(port, authority, program)


def has_certificate(proxy: Proxy) -> bool:
    """Caddy listens a moment before it has signed its own certificate."""
    try:
        return proxy.get("/") == 200
    except OSError:
        return False


@contextmanager
def nginx(node: RunningNode, folder: Path) -> Iterator[Proxy]:
    program = installed("nginx", "nginx-light")
    (port,) = free_ports(1)
    crt, key = make_certificate(folder)
    text = (ROOT / "deploy" / "nginx" / "nginx.conf").read_text()
    for ours, theirs in {
        "server 127.0.0.1:50051;": f"server 127.0.0.1:{node.port};",
        "listen 443 ssl http2;": f"listen 127.0.0.1:{port} ssl http2;",
        "/etc/nginx/anvil.crt": str(crt),
        "/etc/nginx/anvil.key": str(key),
    }.items():
        assert ours in text, f"the marked place {ours!r} is gone from nginx.conf"
        text = text.replace(ours, theirs)
    configuration = folder / "nginx.conf"
    configuration.write_text(text)
    command = [program, "-p", str(folder), "-c", str(configuration), "-g", f"daemon off; pid {folder}/pid;"]
    with running(command, dict(os.environ), folder / "log", lambda: accepts(port)) as program:
        yield Proxy(port, crt, program)


@contextmanager
def traefik(node: RunningNode, folder: Path) -> Iterator[Proxy]:
    """With the settings that the manual names."""
    (port,) = free_ports(1)
    crt, key = make_certificate(folder)
    routes = {
        "routers": {"s3": {"rule": "Host(`localhost`)", "service": "s3", "tls": {}, "middlewares": ["plain"]}},
        "middlewares": {"plain": {"headers": {"customRequestHeaders": {"Accept-Encoding": "identity"}}}},
        "services": {"s3": {"loadBalancer": {"servers": [{"url": f"h2c://127.0.0.1:{node.port}"}]}}},
    }
    certificates = [{"certFile": str(crt), "keyFile": str(key)}]
    (folder / "routes.yml").write_text(json.dumps({"http": routes, "tls": {"certificates": certificates}}))
    command = [
        other_program("traefik"),
        "--global.checkNewVersion=false",
        f"--providers.file.filename={folder}/routes.yml",
        f"--entryPoints.s3.address=127.0.0.1:{port}",
        "--entryPoints.s3.http.sanitizePath=false",
        "--entryPoints.s3.transport.respondingTimeouts.readTimeout=0",
        "--entryPoints.s3.transport.lifeCycle.graceTimeOut=1s",
    ]
    with running(command, {}, folder / "log", lambda: accepts(port)) as program:
        proxy = Proxy(port, crt, program)
        wait_until(lambda: has_certificate(proxy), "Traefik has read its routes")
        yield proxy


@pytest.fixture(scope="module", params=[caddy, nginx, traefik], ids=["caddy", "nginx", "traefik"])
def proxy(
    request: pytest.FixtureRequest, node: RunningNode, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Proxy]:
    with request.param(node, tmp_path_factory.mktemp("proxy")) as up:
        yield up


@pytest.fixture
def bucket(proxy: Proxy, node: RunningNode, request: pytest.FixtureRequest) -> Iterator[str]:
    s3 = proxy.s3(node)
    name = f"proxied-{proxy.port}-{abs(hash(request.node.name)) % 10**6}"
    s3.create_bucket(Bucket=name)
    yield name
    listed = s3.list_objects_v2(Bucket=name).get("Contents", ())
    for item in listed:
        s3.delete_object(Bucket=name, Key=item["Key"])
    s3.delete_bucket(Bucket=name)


@pytest.mark.parametrize("path", ["/", "/ready", "/health", "/health/live", "/health/ready", "/metrics"])
def test_the_nodes_own_endpoints_are_reachable_through_the_proxy(proxy: Proxy, path: str) -> None:
    assert proxy.get(path) == 200


@pytest.mark.parametrize("size", [0, 1, 65_536, 65_537, 20 << 20])
def test_objects_round_trip_through_the_proxy(proxy: Proxy, node: RunningNode, bucket: str, size: int) -> None:
    s3 = proxy.s3(node)
    body = os.urandom(size)
    s3.put_object(Bucket=bucket, Key="k", Body=body)
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == body
    if size > 10:
        assert s3.get_object(Bucket=bucket, Key="k", Range="bytes=5-9")["Body"].read() == body[5:10]


@pytest.mark.parametrize("key", AWKWARD_KEYS)
def test_the_proxy_does_not_normalize_keys(proxy: Proxy, node: RunningNode, bucket: str, key: str) -> None:
    s3 = proxy.s3(node)
    s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    assert [item["Key"] for item in s3.list_objects_v2(Bucket=bucket)["Contents"]] == [key]
    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key.encode()


def test_the_proxy_may_drop_a_signed_empty_length(proxy: Proxy, node: RunningNode, bucket: str) -> None:
    app = App(proxy.url, node.region, node.access_key, node.secret_key, tls=proxy.tls())
    proxy.s3(node).put_object(Bucket=bucket, Key="k", Body=b"x")
    for method, status in (("HEAD", 200), ("GET", 200), ("DELETE", 204)):
        lines = signed_headers(app, method, f"/{bucket}/k", {}, headers={"Content-Length": "0"})
        assert app.raw_signed(method, f"/{bucket}/k", lines, b"").status == status


def test_the_proxy_does_not_decompress_gzip_objects(proxy: Proxy, node: RunningNode, bucket: str) -> None:
    """Also for a client that says nothing of encodings, where Caddy would like to ask for gzip and unpack."""
    s3, packed = proxy.s3(node), gzip.compress(b"hello" * 100)
    s3.put_object(Bucket=bucket, Key="k", Body=packed, ContentEncoding="gzip")
    url = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "k"})
    connection = http.client.HTTPSConnection("localhost", proxy.port, context=proxy.tls(), timeout=60)
    connection.putrequest("GET", url.removeprefix(proxy.url), skip_accept_encoding=True)
    connection.endheaders()
    reply = connection.getresponse()
    assert (reply.headers["Content-Encoding"], reply.read()) == ("gzip", packed)
    connection.close()


def test_unusual_and_large_metadata_passes_through_the_proxy(proxy: Proxy, node: RunningNode, bucket: str) -> None:
    s3, metadata = proxy.s3(node), {**ODD_METADATA, "much": "x" * 1_900}
    s3.put_object(Bucket=bucket, Key="k", Metadata=metadata, ContentDisposition="y" * 6_000)
    found = s3.head_object(Bucket=bucket, Key="k")["Metadata"]
    assert {name.lower(): value for name, value in found.items()} == metadata


@pytest.mark.parametrize("characters", [9_000, 40_000])
def test_long_urls_pass_through_the_proxy(proxy: Proxy, characters: int) -> None:
    assert proxy.get(f"/ready?x={'y' * characters}") == 200


def test_the_node_knows_that_a_request_was_encrypted(proxy: Proxy, s3_node: S3Node, bucket: str) -> None:
    insecure = {"Bool": {"aws:SecureTransport": "false"}}
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", Effect="Deny", Condition=insecure))
    assert refusal(s3_node.main.s3().put_object, Bucket=bucket, Key="k") == (403, "AccessDenied")
    proxy.s3(s3_node.process).put_object(Bucket=bucket, Key="k", Body=b"x")


def test_a_grpc_client_cannot_forge_its_origin(proxy: Proxy, s3_node: S3Node, bucket: str) -> None:
    node = s3_node.process
    s3_node.main.s3().put_object(Bucket=bucket, Key="k")
    hold_policy(
        s3_node,
        bucket,
        statement(bucket, "s3:GetObject", Effect="Deny", Condition={"Bool": {"aws:SecureTransport": "false"}}),
    )
    metadata = [("authorization", f"Bearer {node.access_key}:{node.secret_key}"), ("x-forwarded-proto", "http")]
    with proxy.channel() as channel:
        request = objects_pb2.HeadObjectRequest(bucket=bucket, key="k")
        objects_pb2_grpc.ObjectServiceStub(channel).HeadObject(request, metadata=metadata, timeout=60)


def test_grpc_health_reflection_and_a_token(proxy: Proxy, node: RunningNode) -> None:
    with proxy.channel() as channel:
        health = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=60)
        assert health.status == health_pb2.HealthCheckResponse.SERVING
        asked = iter([reflection_pb2.ServerReflectionRequest(list_services="")])
        (listed,) = reflection_pb2_grpc.ServerReflectionStub(channel).ServerReflectionInfo(asked, timeout=60)
        assert "anvil.v1.AuthService" in {service.name for service in listed.list_services_response.service}
        stub = auth_pb2_grpc.AuthServiceStub(channel)
        request = auth_pb2.GetAccessTokenRequest(client_id=node.access_key, client_secret=node.secret_key)
        assert stub.GetAccessToken(request, timeout=60).access_token.count(".") == 2
        wrong = auth_pb2.GetAccessTokenRequest(client_id=node.access_key, client_secret="wrong")
        with pytest.raises(grpc.RpcError) as refused:
            stub.GetAccessToken(wrong, timeout=60)
        assert refused.value.code() is grpc.StatusCode.UNAUTHENTICATED


def test_s3_and_grpc_at_the_same_time(proxy: Proxy, node: RunningNode, bucket: str) -> None:
    s3 = proxy.s3(node)
    bodies = {f"k{number}": os.urandom(100_000 + number) for number in range(24)}

    def there_and_back(key: str) -> bool:
        s3.put_object(Bucket=bucket, Key=key, Body=bodies[key])
        return bool(s3.get_object(Bucket=bucket, Key=key)["Body"].read() == bodies[key])

    with proxy.channel() as channel, ThreadPoolExecutor(12) as pool:
        stub = health_pb2_grpc.HealthStub(channel)
        moved = [pool.submit(there_and_back, key) for key in bodies]
        checked = [pool.submit(stub.Check, health_pb2.HealthCheckRequest(), timeout=60) for _ in range(100)]
        assert all(one.result() for one in moved)
        assert {one.result().status for one in checked} == {health_pb2.HealthCheckResponse.SERVING}


def test_the_console_uses_https_and_the_public_addresses(tmp_path: Path) -> None:
    """Signing in, cookies, links of the REST API, shared URLs, and what there is to paste."""
    console, api = (f"https://localhost:{port}" for port in free_ports(2))
    options = {"ADMIN_TRUSTED_ORIGINS": console, "PUBLIC_API_ADDR": api}
    with running_node(tmp_path / "node", workers=1, options=options) as node:
        text = (ROOT / "deploy" / "caddy" / "Caddyfile").read_text()
        configuration = tmp_path / "Caddyfile"
        configuration.write_text(f"{text}\n{console} {{\n\treverse_proxy 127.0.0.1:{node.admin_port}\n}}\n")
        with caddy_with(configuration, node.port, tmp_path, int(api.rpartition(":")[2])) as proxy:
            wait_until(lambda: has_certificate(proxy), "Caddy has signed its own certificate")
            who = {
                "username": node.credentials["ANVIL_ADMIN_USER"],
                "password": node.credentials["ANVIL_ADMIN_PASSWORD"],
            }
            with httpx.Client(base_url=console, verify=proxy.tls(), timeout=120) as browser:
                led = browser.get(f"{api}/", headers={"Accept": "text/html"})
                assert led.headers["location"] == f"{console}/admin/"
                form = browser.get("/", follow_redirects=True)
                assert str(form.url).startswith(f"{console}/admin/login/")
                fields = {**who, "csrfmiddlewaretoken": browser.cookies["anvil_csrf"], "next": "/admin/"}
                signed_in = browser.post("/admin/login/", data=fields, headers={"Referer": str(form.url)})
                assert signed_in.status_code == 302
                cookies = [*form.headers.get_list("set-cookie"), *signed_in.headers.get_list("set-cookie")]
                assert len(cookies) >= 2 and all("; Secure" in cookie for cookie in cookies)
                assert f"export AWS_ENDPOINT_URL={api}" in browser.get("/admin/").text
            token = httpx.post(f"http://127.0.0.1:{node.admin_port}/api/v1/token/", json=who, timeout=120).json()[
                "token"
            ]
            with httpx.Client(
                base_url=f"{console}/api/v1/",
                verify=proxy.tls(),
                headers={"Authorization": f"Token {token}"},
                timeout=120,
            ) as rest:
                assert rest.get("audit/?page_size=1").json()["next"].startswith(f"{console}/api/v1/audit/")
                proxy.s3(node).create_bucket(Bucket="photos")
                shared = rest.post("buckets/photos/presign/", json={"key": "cat", "method": "PUT"}).json()["url"]
                assert shared.startswith(f"{api}/photos/cat?")
                assert httpx.put(shared, content=b"a cat", verify=proxy.tls(), timeout=120).status_code == 200
            s3, upload = proxy.s3(node), {"Bucket": "photos", "Key": "large"}
            upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
            etag = s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]
            parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
            assert s3.complete_multipart_upload(**upload, MultipartUpload=parts)["Location"] == f"{api}/photos/large"


@pytest.mark.long
def test_the_smoke_command_trusts_the_authority_of_a_proxy(node: RunningNode, tmp_path: Path) -> None:
    with nginx(node, tmp_path) as proxy:
        shell = replace(node, environment={**node.environment, "AWS_CA_BUNDLE": str(proxy.authority)})
        rows = json.loads(shell.manage("smoke", "--url", proxy.url, "--format", "json"))
    assert sum(row["state"] == "pass" for row in rows) > 10, rows


def test_the_proxy_uses_a_single_node_as_soon_as_it_returns(node: RunningNode, tmp_path: Path) -> None:
    """What waits for it is answered, and not turned away for longer than the node was away."""
    (upstream,) = free_ports(1)
    with caddy_with(ROOT / "deploy" / "caddy" / "Caddyfile", upstream, tmp_path) as proxy:
        wait_until(lambda: is_refused_for_want_of_a_node(proxy), "Caddy has asked for the node in vain")
        with plain_caddy(node.port, port=upstream):
            began = time.monotonic()
            assert proxy.get("/ready") == 200
            assert time.monotonic() - began < 30


def is_refused_for_want_of_a_node(proxy: Proxy) -> bool:
    try:
        proxy.get("/ready")
    except urllib.error.HTTPError as error:
        return error.code in (502, 503)
    except OSError:
        return False
    return False
