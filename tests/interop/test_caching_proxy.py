"""S3 through an nginx that caches every response, buffers uploads and replaces Accept-Encoding, as CDNs do."""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import socket
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
import requests

from tests.support.bucket_policies import hold_policy, statement
from tests.support.ports import free_ports
from tests.support.programs.nginx import plain_nginx
from tests.support.s3_node import App, S3Node, refusal, signed_headers


@pytest.fixture(scope="module")
def cached(s3_node: S3Node, tmp_path_factory: pytest.TempPathFactory) -> Iterator[App]:
    """The main app, through the cache. The path /admin-port/ leads to the REST API."""
    server = f"""
        proxy_cache all; proxy_cache_valid any 1h; add_header X-Cache $upstream_cache_status always;
        proxy_set_header Host $http_host; proxy_set_header Accept-Encoding "gzip, br";
        proxy_set_header X-Forwarded-Proto https;
        location / {{ proxy_pass {s3_node.main.url}; }}
        location /admin-port/ {{ proxy_pass http://127.0.0.1:{s3_node.process.admin_port}/; }}
    """
    folder, [port] = tmp_path_factory.mktemp("cache"), free_ports(1)
    with plain_nginx(folder, port, server, "proxy_cache_path cache keys_zone=all:1m;") as url:
        yield dataclasses.replace(s3_node.main, url=url)


@pytest.fixture(scope="module")
def s3(s3_node: S3Node) -> Any:
    return s3_node.main.s3()


@pytest.fixture
def bucket(s3: Any) -> str:
    s3.create_bucket(Bucket=(name := f"cached-{uuid.uuid4().hex}"))
    return name


def get(url: str, **headers: str) -> requests.Response:
    return requests.get(url, headers=headers, timeout=60)


def test_a_signed_response_reaches_no_other_client(cached: App, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"private")
    client = cached.s3()
    assert get(f"{cached.url}/{bucket}/k").status_code == 403
    found = client.get_object(Bucket=bucket, Key="k")
    assert (found["Body"].read(), found.get("CacheControl")) == (b"private", None)
    assert cached.raw("GET", f"/{bucket}").status == 200
    assert [get(f"{cached.url}/{bucket}{key}").status_code for key in ("/k", "")] == [403, 403]


def test_a_presigned_url_is_not_served_after_its_object_is_gone(cached: App, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"private")
    url = cached.s3().generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"})
    assert get(url).content == b"private"
    s3.delete_object(Bucket=bucket, Key="k")
    assert get(url).status_code == 404


def test_public_objects_are_cached_for_each_origin(cached: App, s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"public")
    rule = {"AllowedOrigins": ["https://app.test"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    hold_policy(s3_node, bucket, statement(bucket, "s3:GetObject"))
    url = f"{cached.url}/{bucket}/k"
    assert [get(url).headers["X-Cache"] for _ in range(2)] == ["MISS", "HIT"]
    assert "Access-Control-Allow-Origin" not in get(url, Origin="https://other.test").headers
    assert get(url, Origin="https://app.test").headers["Access-Control-Allow-Origin"] == "https://app.test"


def test_conditions_and_customer_keys_hold_for_every_client(cached: App, s3_node: S3Node, s3: Any, bucket: str) -> None:
    key, prefix = b"k" * 32, "x-amz-server-side-encryption-customer"
    secret = {f"{prefix}-algorithm": "AES256", f"{prefix}-key": base64.b64encode(key).decode()}
    secret[f"{prefix}-key-md5"] = base64.b64encode(hashlib.md5(key).digest()).decode()
    assert cached.raw("PUT", f"/{bucket}/sealed", headers=secret, body=b"sealed").status == 200
    s3.put_object(Bucket=bucket, Key="linked", Body=b"linked")
    from_site = statement(bucket, "s3:GetObject", "/linked", Condition={"StringEquals": {"aws:Referer": "site"}})
    hold_policy(s3_node, bucket, from_site, statement(bucket, "s3:GetObject", "/sealed"))
    for name, headers, status in (("linked", {"Referer": "site"}, 403), ("sealed", secret, 400)):
        assert get(f"{cached.url}/{bucket}/{name}", **headers).text == name
        assert get(f"{cached.url}/{bucket}/{name}").status_code == status


def test_responses_of_the_rest_api_are_not_shared(cached: App, s3_node: S3Node) -> None:
    given, url = s3_node.process.credentials, f"{cached.url}/admin-port/api/v1"
    who = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"]}
    token = requests.post(f"{url}/token/", json=who, timeout=120).json()["token"]
    assert get(f"{url}/tenants/", Authorization=f"Token {token}").status_code == 200
    assert get(f"{url}/tenants/").status_code == 401


def test_head_works_although_the_cache_sends_get(cached: App, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"private")
    client = cached.s3()
    for _ in range(30):  # The connection stays usable.
        assert client.head_object(Bucket=bucket, Key="k")["ContentLength"] == 7
    assert refusal(client.head_object, Bucket=bucket, Key="missing")[0] == 404
    client.head_bucket(Bucket=bucket)
    assert client.get_object(Bucket=bucket, Key="k")["Body"].read() == b"private"


@pytest.mark.parametrize(("extra", "status"), [("", b"403"), ("Via: 1.1 cache\r\n", b"200")])
def test_a_signature_for_head_never_gives_the_content(s3_node: S3Node, bucket: str, extra: str, status: bytes) -> None:
    app = s3_node.main
    app.raw("PUT", f"/{bucket}/k", body=b"the content")
    lines = "".join(f"{n}: {v}\r\n" for n, v in signed_headers(app, "HEAD", f"/{bucket}/k", {}, headers={}).items())
    with socket.create_connection(("127.0.0.1", s3_node.process.port), 60) as connection:
        connection.sendall(f"GET /{bucket}/k HTTP/1.1\r\n{lines}{extra}Connection: close\r\n\r\n".encode())
        response = connection.makefile("rb").read()
    assert response.split()[1] == status
    assert b"the content" not in response


@pytest.mark.parametrize("encoding", ["identity", "gzip"])
def test_a_signed_accept_encoding_may_be_replaced(cached: App, bucket: str, encoding: str) -> None:
    assert cached.raw("GET", f"/{bucket}", headers={"Accept-Encoding": encoding}).status == 200


def test_a_signed_transfer_encoding_may_become_a_length(cached: App, s3: Any, bucket: str) -> None:
    lines = {"Transfer-Encoding": "chunked", "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("botocore.auth.SIGNED_HEADERS_BLACKLIST", [])
        lines = signed_headers(cached, "PUT", f"/{bucket}/k", {}, headers=lines)
    assert "transfer-encoding" in lines["Authorization"]
    assert requests.put(f"{cached.url}/{bucket}/k", iter([b"a", b"b"]), headers=lines, timeout=60).status_code == 200
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"ab"


def test_a_signed_empty_length_admits_no_body(s3_node: S3Node, bucket: str) -> None:
    app, lines = s3_node.main, {"Content-Length": "0", "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    lines = signed_headers(app, "PUT", f"/{bucket}/k", {}, headers=lines)
    del lines["Content-Length"]
    assert requests.put(f"{app.url}/{bucket}/k", iter([b"more"]), headers=lines, timeout=60).status_code == 403


def test_a_removed_header_is_named(cached: App, bucket: str) -> None:
    reply = cached.raw("GET", f"/{bucket}/k", headers={"Range": "bytes=0-1"})
    assert "lacks the signed headers range" in reply.xml.findtext("Message", "")
