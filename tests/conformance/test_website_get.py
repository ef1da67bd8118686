"""What a browser gets from a bucket that is a website. Not an operation of the S3 API, but of its website endpoints."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.s3_node import WEBSITES, Reply, S3Node
from tests.support.waiting import wait_until

PAGES = {"index.html": b"home", "docs/index.html": b"docs", "error.html": b"sorry", "a b.txt": b"text"}


@pytest.fixture
def site(s3_node: S3Node, s3: Any, new_bucket: Callable[..., str]) -> Callable[..., Reply]:
    """Asks as a browser does. The bucket is public, and a website with these pages."""
    bucket = new_bucket()
    for key, body in PAGES.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, ContentType="text/html")
    s3.put_object(Bucket=bucket, Key="moved", Body=b"", WebsiteRedirectLocation="https://example.com/new")
    rules = [
        {"Condition": {"KeyPrefixEquals": "old/"}, "Redirect": {"ReplaceKeyPrefixWith": "docs/"}},
        {"Condition": {"KeyPrefixEquals": "app/"}, "Redirect": {"ReplaceKeyPrefixWith": "#/"}},
        {"Condition": {"KeyPrefixEquals": "find"}, "Redirect": {"ReplaceKeyWith": "a%20b ü?q=100%&r=1\n"}},
        {
            "Condition": {"KeyPrefixEquals": "shop/", "HttpErrorCodeReturnedEquals": "404"},
            "Redirect": {"HostName": "shop.example.com", "Protocol": "https", "HttpRedirectCode": "307"},
        },
    ]
    configuration = {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}}
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={**configuration, "RoutingRules": rules})
    hold_policy(s3_node, bucket, statement(bucket, "s3:GetObject"), statement(bucket, "s3:ListBucket", ""))
    host = f"{bucket}.{WEBSITES}"

    def ask(path: str, method: str = "GET", **headers: str) -> Reply:
        return s3_node.nobody.raw_signed(method, path, {"Host": host, **headers}, b"")

    wait_until(lambda: all(ask("/").status == 200 for _ in range(16)), "every worker serves the site")
    return ask


def test_pages(site: Callable[..., Reply]) -> None:
    assert [site(path).body for path in ("/", "/docs/", "/a b.txt")] == [b"home", b"docs", b"text"]
    assert site("/").headers["content-type"] == "text/html"
    head = site("/", "HEAD")
    assert (head.status, head.headers["content-length"], head.body) == (200, "4", b"")
    assert (site("/", Range="bytes=1-2").status, site("/", Range="bytes=1-2").body) == (206, b"om")
    assert site("/", **{"If-None-Match": site("/").headers["etag"]}).status == 304


@pytest.mark.parametrize(
    ("path", "status", "location"),
    [
        ("/docs", 302, "/docs/"),
        ("/moved", 301, "https://example.com/new"),
        ("/old/x", 301, f".{WEBSITES}/docs/x"),
        ("/app/users/7", 301, f".{WEBSITES}/#/users/7"),
        ("/old/a#b?c%41", 301, f".{WEBSITES}/docs/a%23b%3Fc%2541"),
        ("/find", 301, f".{WEBSITES}/a%20b%20%C3%BC?q=100%25&r=1%0A"),
        ("/shop/x", 307, "https://shop.example.com/shop/x"),
    ],
)
def test_redirects(site: Callable[..., Reply], path: str, status: int, location: str) -> None:
    reply = site(path)
    assert reply.status == status
    assert reply.headers["location"].endswith(location)


def test_errors_are_pages(site: Callable[..., Reply], s3_node: S3Node, bucket: str) -> None:
    missing = site("/missing", Range="bytes=1-2")
    assert (missing.status, missing.body) == (404, b"sorry")
    assert site("/", "POST").status == 405
    for name, code in ((bucket, "NoSuchWebsiteConfiguration"), ("there-is-no-such-bucket", "NoSuchBucket")):
        reply = s3_node.nobody.raw_signed("GET", "/x", {"Host": f"{name}.{WEBSITES}"}, b"")
        assert (reply.status, reply.headers["content-type"]) == (404, "text/html; charset=utf-8")
        assert f"<li>Code: {code}</li>" in reply.body.decode()


def test_private_objects_stay_private(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="index.html", Body=b"secret")
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    host = {"Host": f"{bucket}.{WEBSITES}"}
    reply = wait_until(
        lambda: (found := s3_node.nobody.raw_signed("GET", "/", host, b"")).status == 403 and found, "it is a website"
    )
    assert b"secret" not in reply.body
    assert b"AccessDenied" in reply.body
    s3.put_object_acl(Bucket=bucket, Key="index.html", ACL="public-read")
    assert s3_node.nobody.raw_signed("GET", "/", host, b"").body == b"secret"
