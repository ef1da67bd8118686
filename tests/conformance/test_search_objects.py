"""SearchObjects, over the wire and by `anvil search`: what is found, in which order, and by whom."""

from __future__ import annotations

import json
import random
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from tests.support.s3_node import App, S3Node, refusal
from tests.support.text_search import make_index, wait_for_index

CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


def pages(app: App, bucket: str, *, prefix: str = "", **query: Any) -> Iterator[dict[str, Any]]:
    token: str | None = ""
    while token is not None:
        body = json.dumps({**query, "token": token}).encode()
        reply = app.raw("POST", f"/{bucket}", f"search&prefix={prefix}", body=body)
        assert reply.status == 200, reply.body
        yield (page := json.loads(reply.body))
        token = page["next_token"]


def found(app: App, bucket: str, **query: Any) -> list[str]:
    return [hit["key"] for page in pages(app, bucket, **query) for hit in page["hits"]]


def mistake(app: App, bucket: str, body: bytes) -> tuple[int, str, str]:
    reply = app.raw("POST", f"/{bucket}", "search", body=body)
    return reply.status, reply.code, reply.xml.findtext("Message") or ""


def test_hits_are_described_by_the_names_that_filters_use(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(
        Bucket=bucket,
        Key="reports/1.txt",
        Body=b"12345",
        ContentType="text/plain",
        Metadata={"Team": "blue"},
        Tagging="stage=final",
    )
    s3.put_object(Bucket=bucket, Key="reports/2", Body=b"1")
    wanted = {
        "team": "blue",
        "tag:stage": {"$startsWith": "fin"},
        "size": {"$gte": 5},
        "modified": {"$gt": "2026-01-01"},
    }
    [page] = pages(s3_node.main, bucket, prefix="reports/", filter=wanted)
    head = s3.head_object(Bucket=bucket, Key="reports/1.txt")
    [hit] = page["hits"]
    assert hit.pop("modified")[:19] == f"{head['LastModified']:%Y-%m-%dT%H:%M:%S}"
    assert hit == {
        "key": "reports/1.txt",
        "size": 5,
        "etag": head["ETag"].strip('"'),
        "content_type": "text/plain",
        "storage_class": "STANDARD",
        "metadata": {"team": "blue"},
        "tags": {"stage": "final"},
    }
    assert page["incomplete"] is False
    assert found(s3_node.main, bucket, suffix="2") == ["reports/2"]


def test_current_versions_only_and_at_once(s3_node: S3Node, s3: Any, versioned: str) -> None:
    for team in ("blue", "red"):
        s3.put_object(Bucket=versioned, Key="k", Metadata={"team": team})
    assert found(s3_node.main, versioned, filter={"team": "blue"}) == []
    assert found(s3_node.main, versioned, filter={"team": "red"}) == ["k"]
    s3.delete_object(Bucket=versioned, Key="k")
    assert found(s3_node.main, versioned) == []


def test_metadata_behind_a_customers_key(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """HEAD tells them to who has the key."""
    s3.put_object(Bucket=bucket, Key="k", Metadata={"team": "blue"}, **CUSTOMER_KEY)
    assert found(s3_node.main, bucket, filter={"team": "blue"}) == []
    [page] = pages(s3_node.main, bucket)
    assert "metadata" not in page["hits"][0]


def test_what_is_wrong_is_said(s3_node: S3Node, bucket: str) -> None:
    app = s3_node.main
    assert mistake(app, bucket, b"{")[:2] == (400, "InvalidArgument")
    for body, text in (
        (b'{"filter": {"size": {"$gt": "big"}}}', "the size is a number of bytes"),
        (b'{"filter": {"size": {"$above": 1}}}', "$eq, $ne"),
        (b'{"filter": {"modified": {"$gt": "2026-02-30"}}}', "a date or time"),
        (b'{"prefix": "a"}', "a search has text, any_word, semantic, filter"),
        (b'{"limit": 0}', "from 1 to 1000"),
        (b'{"token": "x"}', "not of this search"),
        (b"[]", "must be a JSON object"),
    ):
        status, code, message = mistake(app, bucket, body)
        assert (status, code) == (400, "InvalidArgument")
        assert text in message


def test_a_token_is_for_its_caller_and_query(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in "abc":
        s3.put_object(Bucket=bucket, Key=key)
    app = s3_node.add_app("default", ("*", "*"))
    first = next(pages(app, bucket, limit=2))
    assert [hit["key"] for hit in first["hits"]] == ["a", "b"]
    token = first["next_token"]
    again = app.raw("POST", f"/{bucket}", "search", body=json.dumps({"limit": 1, "token": token}).encode())
    assert [hit["key"] for hit in json.loads(again.body)["hits"]] == ["c"]
    assert mistake(s3_node.main, bucket, json.dumps({"token": token}).encode())[:2] == (400, "InvalidArgument")
    other = {"token": token, "filter": {"size": 0}}
    assert mistake(app, bucket, json.dumps(other).encode())[:2] == (400, "InvalidArgument")


@pytest.mark.slow
def test_random_grants(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """A hit is an object that GET gives, also with a policy that asks for tags; pages of one do not tell of others."""
    chance = random.Random(bucket)
    keys = [f"{folder}/{number}" for folder in "ab" for number in range(6)]
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Tagging=f"open={chance.choice(('yes', 'no'))}")
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": {"StringEquals": {"s3:ExistingObjectTag/open": "no"}},
    }
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    for _ in range(5):
        grants = [("object:read", f"{bucket}/{key}") for key in chance.sample(keys, 4)]
        grants += [("object:read", f"{bucket}/{chance.choice('ab')}/*")] * chance.randrange(2)
        app = s3_node.add_app("default", ("bucket:list", bucket), *grants)
        client = app.s3()
        readable = [key for key in keys if _reads(client, bucket, key)]
        parts = list(pages(app, bucket, limit=1))
        assert [hit["key"] for page in parts for hit in page["hits"]] == readable
        assert [len(page["hits"]) for page in parts] in ([1] * len(readable), [*([1] * len(readable)), 0])
        assert found(app, bucket, prefix="a/", filter={"open": "no"}) == []


def _reads(client: Any, bucket: str, key: str) -> bool:
    try:
        client.get_object(Bucket=bucket, Key=key)
    except client.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDenied"
        return False
    return True


@pytest.mark.slow
def test_who_may_list_a_folder_searches_there(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in ("a/1", "b/1"):
        s3.put_object(Bucket=bucket, Key=key)
    app = s3_node.add_app("default", ("object:*", f"{bucket}/a/*"))
    assert found(app, bucket, prefix="a/") == ["a/1"]
    for query in ("search", "search&prefix=b/"):
        assert app.raw("POST", f"/{bucket}", query, body=b"{}").status == 403


@pytest.mark.slow
def test_results_in_the_order_of_a_field(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """By what the values mean, in pages, after changes, and only of what the caller may read."""
    notes = {"a/1": "NULL", "a/2": 'c\\"', "b/1": "", "b/2": '{a,"b"}', "b/3": "e, f"}
    for key, pages_ in (("a/1", "9"), ("a/2", "10"), ("b/1", "-1.5"), ("b/2", "many"), ("b/3", "10")):
        s3.put_object(Bucket=bucket, Key=key, Metadata={"pages": pages_, "note": notes[key]}, Tagging="team=blue")
    app = s3_node.main
    assert mistake(app, bucket, b'{"order_by": "pages"}')[1] == "NoSuchConfiguration"
    make_index(app, bucket, fields={"pages": "number", "modified": "date", "note": "text"})
    assert found(app, bucket, order_by="pages") == ["b/1", "a/1", "a/2", "b/3"]
    assert found(app, bucket, order_by="note") == ["b/1", "a/1", "a/2", "b/3", "b/2"]
    assert found(app, bucket, order_by="pages", descending=True, limit=1) == ["b/3", "a/2", "a/1", "b/1"]
    assert found(app, bucket, order_by="pages", filter={"pages": {"$gt": 9}}, suffix="2") == ["a/2"]
    s3.put_object(Bucket=bucket, Key="a/1", Metadata={"pages": "11"})
    s3.delete_object(Bucket=bucket, Key="a/2")
    assert found(app, bucket, order_by="modified", descending=True, fresh=True) == ["a/1", "b/3", "b/2", "b/1"]
    some = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/b/*"))
    assert found(some, bucket, order_by="pages", limit=1) == ["b/1", "b/3"]
    assert "it orders by pages, modified, note" in mistake(app, bucket, b'{"order_by": "team"}')[2]


@pytest.mark.slow
def test_how_often_values_occur(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """Among what the caller may read."""
    for number in range(6):
        team = "red" if number % 3 else "blue"
        s3.put_object(Bucket=bucket, Key=f"{number % 2}/{number}", Tagging=f"team={team}", ContentType="text/plain")
    wanted = {"facets": ["team", "content_type"], "limit": 1}
    first, second, *_ = pages(s3_node.main, bucket, **wanted)
    values = {"team": {"red": 4, "blue": 2}, "content_type": {"text/plain": 6}}
    assert first["facets"] == {"values": values, "counted": 6, "complete": True}
    assert "facets" not in second
    some = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/1/*"))
    facets = next(pages(some, bucket, **wanted))["facets"]
    assert facets["values"] == {"team": {"red": 2, "blue": 1}, "content_type": {"text/plain": 3}}


@pytest.mark.slow
def test_relationships_open_what_they_open(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in ("2025/secret", "2026/sea.jpg", "2027/x"):
        s3.put_object(Bucket=bucket, Key=key)
    app = s3_node.add_app("default")
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == app.access_key)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    s3_node.manage("relation_add", "--tenant-name", "default", f"folder:{bucket}/2026#reader@user:{name}")
    assert found(app, bucket) == ["2026/sea.jpg"]
    assert refusal(app.s3().get_object, Bucket=bucket, Key="2025/secret") == (403, "AccessDenied")


@pytest.mark.slow
def test_the_command(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for number in range(3):
        s3.put_object(
            Bucket=bucket, Key=f"in/{number}", Body=b"x" * number, Metadata={"team": "blue", "n": str(number)}
        )
    app = s3_node.main
    environment = {
        "AWS_ENDPOINT_URL": app.url,
        "AWS_ACCESS_KEY_ID": app.access_key,
        "AWS_SECRET_ACCESS_KEY": app.secret_key,
        "AWS_REGION": app.region,
    }
    command = ("search", f"s3://{bucket}/in/", "--where", "team=blue", "--where", "size>=1", "--json")
    process = replace(s3_node.process, environment={**s3_node.process.environment, **environment})
    lines = process.manage(*command).splitlines()
    assert [json.loads(line)["key"] for line in lines] == ["in/1", "in/2"]
    text = process.manage("search", f"s3://{bucket}", "--filter", '{"n": {"$lt": 1}}')
    assert text.split()[1:] == ["0", "in/0"]
    process.manage("index_create", f"s3://{bucket}", "--ordered", "n:number")
    wait_for_index(app, bucket)
    ordered = process.manage("search", f"s3://{bucket}", "--order-by", "n", "--descending", "--limit", "2")
    assert ordered.split()[2::3] == ["in/2", "in/1"]
    assert json.loads(process.manage("search", f"s3://{bucket}", "--count", "team"))["values"] == {"team": {"blue": 3}}


def test_the_rest_api_searches_as_an_identity_of_the_tenant(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="in/1", Metadata={"team": "blue"})
    given = s3_node.process.credentials
    user = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"]}
    base = f"http://127.0.0.1:{s3_node.process.admin_port}/api/v1"

    def post(path: str, document: dict[str, Any], **headers: str) -> tuple[int, Any]:
        request = urllib.request.Request(f"{base}/{path}/", json.dumps(document).encode(), headers)
        request.add_header("Content-Type", "application/json")
        try:
            with urllib.request.urlopen(request, timeout=60) as reply:
                return reply.status, json.load(reply)
        except urllib.error.HTTPError as error:
            with error:
                return error.code, json.load(error)

    token = {"Authorization": f"Token {post('token', user)[1]['token']}"}
    wanted = {"bucket": bucket, "prefix": "in/", "filter": {"team": "blue"}}
    status, page = post("search", wanted, **token)
    assert (status, [hit["key"] for hit in page["hits"]]) == (200, ["in/1"])
    make_index(s3_node.main, bucket, fields={"team": "text"})
    more = {"order_by": "team", "descending": True, "facets": ["team"], "after": "1"}
    status, page = post("search", {**wanted, **more}, **token)
    assert (status, page["facets"]["values"]) == (200, {"team": {"blue": 1}})
    assert post("search", {**wanted, "identity": "app:nobody"}, **token)[0] == 404
    assert post("search", {**wanted, "bucket": "there-is-none"}, **token)[0] == 404
    status, problem = post("search", {**wanted, "filter": {"size": "big"}}, **token)
    assert (status, problem["detail"]) == (400, "the size is a number of bytes")
    assert post("search", wanted)[0] == 401
