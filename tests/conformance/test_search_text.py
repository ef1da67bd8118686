"""Text search on a real node: indexes are made, follow the bucket, and tell nobody of what they may not read."""

from __future__ import annotations

import json
import random
from collections import Counter
from typing import Any

import pytest

from tests.support.s3_node import S3Node
from tests.support.text_search import hits, keys, make_index
from tests.support.waiting import wait_until

WORDS = ("invoice", "late", "МОСКВА", "天気予報", "größe", "draft", "wind")


@pytest.mark.slow
def test_an_index_follows_its_bucket(s3_node: S3Node, s3: Any, versioned: str) -> None:
    app = s3_node.main
    s3.put_object(Bucket=versioned, Key="a/1.txt", Body="Москва, a late invoice".encode())
    s3.put_object(Bucket=versioned, Key="a/2.html", Body=b"<p>late <b>tax</b> invoice<script>hidden</script>")
    s3.put_object(Bucket=versioned, Key="a/3.png", Body=b"\x89PNG\r\n late invoice")
    make_index(app, versioned)
    s3.put_object(Bucket=versioned, Key="b/4.md", Body="今日の天気予報".encode(), Metadata={"team": "blue"})
    assert keys(app, versioned, "LATE invoice") == {"a/1.txt", "a/2.html"}
    assert keys(app, versioned, '"late invoice"') == {"a/1.txt"}
    assert keys(app, versioned, "late -tax") == {"a/1.txt"}
    assert keys(app, versioned, "inv*", prefix="a/2") == {"a/2.html"}
    assert keys(app, versioned, "МОСКВА") == {"a/1.txt"}
    assert keys(app, versioned, "天気", filter={"team": "blue"}) == {"b/4.md"}
    assert keys(app, versioned, "hidden") == set()
    [hit] = hits(app, versioned, "tax")
    assert hit["snippet"] == "late tax invoice"
    s3.put_object(Bucket=versioned, Key="a/1.txt", Body=b"nothing")
    s3.delete_object(Bucket=versioned, Key="a/2.html")
    assert keys(app, versioned, "late") == set()
    assert keys(app, versioned, "nothing") == {"a/1.txt"}


def test_a_question_finds_what_has_its_rare_words(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for number in range(9):
        s3.put_object(Bucket=bucket, Key=f"{number}.txt", Body=b"What do we owe?")
    s3.put_object(Bucket=bucket, Key="tax.txt", Body=b"what " * 60 + b"we refund")
    make_index(s3_node.main, bucket)
    found = hits(s3_node.main, bucket, "What do we refund? -nothing", any_word=True)
    assert found[0]["key"] == "tax.txt" and "refund" in found[0]["snippet"]
    assert len(found) == 10
    assert hits(s3_node.main, bucket, "What do we refund?") == []


@pytest.mark.slow
def test_random_objects_and_grants(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """A hit has all words and can be read; best first, whatever the size of the pages."""
    chance = random.Random(3)
    texts = {f"{chance.choice('ab')}/{number}.txt": chance.choices(WORDS, k=4) for number in range(40)}
    for number, (key, words) in enumerate(texts.items()):
        s3.put_object(Bucket=bucket, Key=key, Body=" ".join(words).encode())
        if number == len(texts) // 2:
            make_index(s3_node.main, bucket)
    for key in chance.sample(sorted(texts), 8):
        s3.delete_object(Bucket=bucket, Key=key)
        del texts[key]
    for _ in range(2):
        readable = set(chance.sample(sorted(texts), 6)) | {key for key in texts if key.startswith("a/1")}
        grants = [("object:read", f"{bucket}/{key}") for key in readable] + [("object:read", f"{bucket}/a/1*")]
        app = s3_node.add_app("default", ("bucket:list", bucket), *grants)
        wanted = chance.sample(WORDS, 2)
        expected = {key for key in readable if set(wanted) <= set(texts[key])}
        once = hits(app, bucket, " ".join(wanted))
        assert {hit["key"] for hit in once} == expected
        assert hits(app, bucket, " ".join(wanted), limit=1) == once
        assert all(any(word in hit["snippet"] for word in wanted) for hit in once)


@pytest.mark.slow
def test_random_grants_and_relationships(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """Hits, pages and counts are those of the objects that GET gives."""
    chance = random.Random(bucket)
    folders = ("a", "a/b", "c", "c/d", "e", "f")
    teams = {f"{folder}/{number}.txt": chance.choice(("blue", "red")) for folder in folders for number in range(2)}
    for key, team in teams.items():
        s3.put_object(Bucket=bucket, Key=key, Body=f"invoice {key}".encode(), Metadata={"team": team})
    make_index(s3_node.main, bucket)
    grants = [("object:read", f"{bucket}/{key}") for key in chance.sample(sorted(teams), 2)]
    app = s3_node.add_app("default", ("bucket:list", bucket), *grants)
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == app.access_key)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    for folder in chance.sample(folders, 2):
        s3_node.manage("relation_add", "--tenant-name", "default", f"folder:{bucket}/{folder}#reader@user:{name}")
    readable = {key for key in teams if app.raw("GET", f"/{bucket}/{key}").status == 200}
    assert len(grants) < len(readable) < len(teams)
    found = hits(app, bucket, "invoice", limit=1)
    assert {hit["key"]: hit["snippet"] for hit in found} == {key: f"invoice {key}" for key in readable}
    asked = {"text": "invoice", "facets": ["x-amz-meta-team"], "limit": len(readable) - 1}
    page = json.loads(app.raw("POST", f"/{bucket}", "search", body=json.dumps(asked).encode()).body)
    assert len(page["hits"]) == len(readable) - 1
    assert page["facets"]["values"]["x-amz-meta-team"] == Counter(teams[key] for key in readable)


@pytest.mark.slow
def test_who_may_read_a_folder_finds_what_is_in_it(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """By grants, relationships and the ACL of an object; newer documents of others with the word do not count."""
    for key in ("team/a.txt", "shared/b.txt", "other/c.txt", "other/d.txt"):
        acl = "public-read" if key == "other/c.txt" else "private"
        s3.put_object(Bucket=bucket, Key=key, Body=b"invoice", ACL=acl)
    make_index(s3_node.main, bucket)
    app = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/team/*"))
    assert keys(app, bucket, "invoice") == {"team/a.txt", "other/c.txt"}
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == app.access_key)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    s3_node.manage("relation_add", "--tenant-name", "default", f"folder:{bucket}/shared#reader@user:{name}")
    assert keys(app, bucket, "invoice") == {"team/a.txt", "shared/b.txt", "other/c.txt"}


@pytest.mark.slow
def test_a_search_waits_for_a_write(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """By the number in its reply, which only buckets with an index have."""
    app = s3_node.main
    assert "x-anvil-change" not in app.raw("PUT", f"/{bucket}/0.txt", body=b"first").headers
    make_index(app, bucket)
    for method, body, expected in (("PUT", b"word", {"1.txt"}), ("DELETE", b"", set())):

        def written(method: str = method, body: bytes = body) -> str | None:
            return app.raw(method, f"/{bucket}/1.txt", body=body).headers.get("x-anvil-change")

        change = wait_until(written, "a number: each worker learns of a new index within a second")
        assert keys(app, bucket, "word", fresh=False, after=change) == expected
    future = app.raw("POST", f"/{bucket}", "search", body=b'{"text": "word", "after": "1234567890123"}')
    assert (future.status, future.code) == (400, "InvalidArgument")
