"""Searches by words and by vectors at once, on a real node: one list, of what the caller may read."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from anvil.client import Client
from tests.support.programs.embedding_server import KEY, TOPICS, embedding
from tests.support.s3_node import App, S3Node
from tests.support.text_search import hits, make_index
from tests.support.waiting import wait_until

TEXTS = {
    "a/1.txt": "the invoice of the car",
    "a/2.txt": "a payment for an automobile",
    "b/3.txt": "an invoice, and a storm",
    "b/4.txt": "rain",
}
QUESTION = "invoice vehicle"


def found(app: App, bucket: str, **query: Any) -> list[str]:
    near = {"index": f"{bucket}/meaning", "vector": embedding(QUESTION)}
    return [hit["key"] for hit in hits(app, bucket, near=near, **query)]


@pytest.mark.slow
def test_words_and_vectors(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    vectors = app.client("s3vectors")
    index = {"vectorBucketName": bucket, "indexName": "meaning"}
    vectors.create_vector_bucket(vectorBucketName=bucket)
    vectors.create_index(**index, dataType="float32", dimension=len(TOPICS) + 1, distanceMetric="cosine")
    for key, text in TEXTS.items():
        s3.put_object(Bucket=bucket, Key=key, Body=text.encode(), Metadata={"folder": key[0]})
    s3.put_object(Bucket=bucket, Key="a/photo.bin", Body=b"a car")
    keys = [*TEXTS, "a/photo.bin", "of no object"]
    made = [{"key": key, "data": {"float32": embedding(TEXTS.get(key, "a car"))}} for key in keys]
    vectors.put_vectors(**index, vectors=made)
    make_index(app, bucket)

    assert {hit["key"] for hit in hits(app, bucket, "invoice")} == {"a/1.txt", "b/3.txt"}
    everything = found(app, bucket, text="invoice")
    assert everything[0] == "a/1.txt", "it has the word and the meaning"
    assert set(everything) == {*TEXTS, "a/photo.bin"}, "each once, and none that is no object"
    assert found(app, bucket, text="")[:2] == ["a/1.txt", "a/2.txt"], "by meaning alone"
    assert set(found(app, bucket, text="invoice", prefix="a/")) == {"a/1.txt", "a/2.txt", "a/photo.bin"}
    assert set(found(app, bucket, text="invoice", filter={"folder": "b"})) == {"b/3.txt", "b/4.txt"}
    assert found(app, bucket, text="invoice", limit=1) == ["a/1.txt"]
    near = f"{bucket}/meaning", embedding(QUESTION)
    options = "--near", near[0], "--vector", json.dumps(near[1]), "--json"
    node = s3_node.process
    printed = replace(node, environment={**node.environment, **node.credentials}).manage(
        "search", f"s3://{bucket}/a/", "invoice", *options
    )
    in_folder = found(app, bucket, text="invoice", prefix="a/")
    assert [json.loads(line)["key"] for line in printed.splitlines()] == in_folder
    change = app.raw("PUT", f"/{bucket}/a/1.txt", body=TEXTS["a/1.txt"].encode()).headers.get("x-anvil-change", "")
    with Client(app.url, app.access_key, app.secret_key) as client:
        assert [hit.key for hit in client.search(bucket, "invoice", prefix="a/", near=near, after=change)] == in_folder

    some = (("bucket:list", bucket), ("object:read", f"{bucket}/b/*"))
    stranger = s3_node.add_app("default", *some)
    body = json.dumps({"near": {"index": f"{bucket}/meaning", "vector": embedding(QUESTION)}}).encode()
    assert stranger.raw("POST", f"/{bucket}", "search", body=body).status == 403, "the vectors are not its own"
    policy = {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3vectors:QueryVectors", "Resource": "*"}]}
    vectors.put_vector_bucket_policy(vectorBucketName=bucket, policy=json.dumps({"Version": "2012-10-17", **policy}))
    assert set(found(stranger, bucket, text="invoice")) == {"b/3.txt", "b/4.txt"}
    wrong = json.dumps({"near": {"index": f"{bucket}/meaning", "vector": [1]}}).encode()
    reply = app.raw("POST", f"/{bucket}", "search", body=wrong)
    assert reply.status == 400
    assert b"vectors of this index have 4" in reply.body


@pytest.mark.slow
def test_documents_are_found_by_meaning(s3_node: S3Node, s3: Any, bucket: str) -> None:
    """The store's own model makes vectors of documents and questions."""
    app = s3_node.main
    for key, text in TEXTS.items():
        s3.put_object(Bucket=bucket, Key=key, Body=text.encode())
    make_index(app, bucket)

    def found(text: str, **query: Any) -> list[str]:
        body = json.dumps({"text": text, "semantic": True}).encode()
        reply = app.raw("POST", f"/{bucket}", f"search&prefix={query.get('prefix', '')}", body=body)
        return [hit["key"] for hit in json.loads(reply.body)["hits"]] if reply.status == 200 else []

    wait_until(lambda: set(found("vehicle")) == set(TEXTS), "all documents have vectors")
    assert found("vehicle")[:2] == ["a/1.txt", "a/2.txt"]
    assert set(found("vehicle", prefix="b/")) == {"b/3.txt", "b/4.txt"}
    s3.put_object(Bucket=bucket, Key="b/5.txt", Body=b"a storm and a storm")
    wait_until(lambda: found("weather")[:1] == ["b/4.txt"] and "b/5.txt" in found("weather"), "a new document")
    node = s3_node.process
    signed = replace(node, environment={**node.environment, **node.credentials})
    printed = signed.manage("search", f"s3://{bucket}", "vehicle", "--semantic", "--limit", "1", "--json")
    assert (json.loads(printed)["key"], json.loads(printed)["snippet"]) == ("a/1.txt", TEXTS["a/1.txt"])
    stranger = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/b/*"))
    assert {hit["key"] for hit in hits(stranger, bucket, "vehicle", semantic=True)} == {"b/3.txt", "b/4.txt", "b/5.txt"}
    assert KEY not in node.log.read_text()
