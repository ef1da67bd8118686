"""S3 Vectors as boto3 meets it: every operation of botocore's model, unmodified."""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.support.identities import allow, document, name, new_user
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def vectors(s3_node: S3Node) -> Any:
    return s3_node.main.client("s3vectors")


@pytest.fixture
def index(vectors: Any) -> dict[str, str]:
    """Of three dimensions, by cosine."""
    return new_index(vectors)


def new_index(vectors: Any, dimension: int = 3, metric: str = "cosine", **more: Any) -> dict[str, str]:
    place = {"vectorBucketName": name("vectors").lower(), "indexName": "movies"}
    vectors.create_vector_bucket(vectorBucketName=place["vectorBucketName"])
    vectors.create_index(**place, dataType="float32", dimension=dimension, distanceMetric=metric, **more)
    return place


def vector(key: str, *numbers: float, **metadata: Any) -> dict[str, Any]:
    return {"key": key, "data": {"float32": list(numbers)}, "metadata": metadata}


def nearest(vectors: Any, place: dict[str, str], query: Sequence[float], count: int = 10, **more: Any) -> list[str]:
    found = vectors.query_vectors(**place, queryVector={"float32": list(query)}, topK=count, **more)
    return [one["key"] for one in found["vectors"]]


def test_a_bucket_from_making_to_deleting(vectors: Any) -> None:
    bucket = name("vectors").lower()
    arn = vectors.create_vector_bucket(vectorBucketName=bucket, tags={"team": "blue"})["vectorBucketArn"]
    assert arn == f"arn:aws:s3vectors:us-east-1:default:bucket/{bucket}"
    assert vectors.get_vector_bucket(vectorBucketName=bucket)["vectorBucket"]["vectorBucketArn"] == arn
    assert [one["vectorBucketName"] for one in vectors.list_vector_buckets(prefix=bucket)["vectorBuckets"]] == [bucket]
    assert refusal(vectors.create_vector_bucket, vectorBucketName=bucket) == (409, "ConflictException")
    vectors.tag_resource(resourceArn=arn, tags={"cost": "1"})
    assert vectors.list_tags_for_resource(resourceArn=arn)["tags"] == {"team": "blue", "cost": "1"}
    vectors.untag_resource(resourceArn=arn, tagKeys=["team"])
    assert vectors.list_tags_for_resource(resourceArn=arn)["tags"] == {"cost": "1"}
    vectors.create_index(vectorBucketArn=arn, indexName="a.b", dataType="float32", dimension=2, distanceMetric="cosine")
    assert refusal(vectors.delete_vector_bucket, vectorBucketArn=arn) == (409, "ConflictException")
    vectors.delete_index(indexArn=f"{arn}/index/a.b")
    vectors.delete_vector_bucket(vectorBucketArn=arn)
    assert refusal(vectors.get_vector_bucket, vectorBucketName=bucket) == (404, "NotFoundException")


def test_an_index_says_what_it_was_made_with(vectors: Any) -> None:
    place = new_index(
        vectors, 8, "euclidean", metadataConfiguration={"nonFilterableMetadataKeys": ["text"]}, tags={"a": "b"}
    )
    found = vectors.get_index(**place)["index"]
    assert (found["dimension"], found["distanceMetric"], found["dataType"]) == (8, "euclidean", "float32")
    assert found["metadataConfiguration"] == {"nonFilterableMetadataKeys": ["text"]}
    assert vectors.list_tags_for_resource(resourceArn=found["indexArn"])["tags"] == {"a": "b"}
    listed = vectors.list_indexes(vectorBucketName=place["vectorBucketName"])["indexes"]
    assert [one["indexArn"] for one in listed] == [found["indexArn"]]
    vectors.update_index_mode(**place, indexMode="ENHANCED")
    assert vectors.get_index(**place)["index"]["indexMode"] == "ENHANCED"
    vectors.put_vector_bucket_default_index_mode(
        vectorBucketName=place["vectorBucketName"], defaultIndexMode="ENHANCED"
    )
    bucket = vectors.get_vector_bucket(vectorBucketName=place["vectorBucketName"])["vectorBucket"]
    assert bucket["defaultIndexMode"] == "ENHANCED"


def test_what_was_put_is_read_replaced_and_deleted(vectors: Any, index: dict[str, str]) -> None:
    metadata = {"genre": ["war", "history"], "year": 1957, "good": True, "title": "Пути славы"}
    vectors.put_vectors(**index, vectors=[vector("a", 1, 0, 0.5, **metadata), vector("b", 0, 1, 0)])
    read = vectors.get_vectors(**index, keys=["b", "none", "a"], returnData=True, returnMetadata=True)["vectors"]
    assert [one["key"] for one in read] == ["b", "a"]
    assert read[1]["data"]["float32"] == [1, 0, 0.5]
    assert read[1]["metadata"] == metadata
    vectors.put_vectors(**index, vectors=[vector("a", 0, 0, 1, year=1)])
    [read] = vectors.get_vectors(**index, keys=["a"], returnData=True, returnMetadata=True)["vectors"]
    assert (read["data"]["float32"], read["metadata"]) == ([0, 0, 1], {"year": 1})
    vectors.delete_vectors(**index, keys=["a", "none"])
    assert vectors.get_vectors(**index, keys=["a"])["vectors"] == []


def test_all_vectors_are_listed_once_also_in_parallel(vectors: Any, index: dict[str, str]) -> None:
    keys = [f"key-{number:03d}" for number in range(120)]
    vectors.put_vectors(**index, vectors=[vector(key, 1, 2, 3) for key in keys])
    pages = vectors.get_paginator("list_vectors").paginate(**index, PaginationConfig={"PageSize": 50})
    assert [one["key"] for page in pages for one in page["vectors"]] == keys
    parts = [vectors.list_vectors(**index, segmentCount=4, segmentIndex=part)["vectors"] for part in range(4)]
    assert all(parts)
    assert sorted(one["key"] for part in parts for one in part) == keys


def test_the_nearest_come_first_with_their_distance(vectors: Any, index: dict[str, str]) -> None:
    vectors.put_vectors(**index, vectors=[vector("x", 1, 0, 0), vector("y", 0, 2, 0), vector("xy", 3, 3, 0)])
    found = vectors.query_vectors(**index, queryVector={"float32": [1, 0.1, 0]}, topK=2, returnDistance=True)
    assert found["distanceMetric"] == "cosine"
    assert [one["key"] for one in found["vectors"]] == ["x", "xy"]
    assert found["vectors"][0]["distance"] == pytest.approx(1 - 1 / math.hypot(1, 0.1), abs=1e-6)
    flat = new_index(vectors, 2, "euclidean")
    vectors.put_vectors(**flat, vectors=[vector("near", 0, 0), vector("far", 3, 4)])
    found = vectors.query_vectors(**flat, queryVector={"float32": [0, 0]}, topK=5, returnDistance=True)["vectors"]
    assert [(one["key"], one["distance"]) for one in found] == [("near", 0), ("far", 5)]


FILTERS: dict[str, tuple[Any, set[str]]] = {
    "equal": ({"genre": "war"}, {"a"}),
    "equal in a list": ({"genre": {"$eq": "love"}}, {"b", "c"}),
    "number": ({"year": 1999}, {"b"}),
    "not equal": ({"genre": {"$ne": "love"}}, {"a", "d"}),
    "range": ({"year": {"$gte": 1957, "$lt": 1999}}, {"a", "c"}),
    "one of": ({"year": {"$in": [1957, 1999, "x"]}}, {"a", "b"}),
    "none of": ({"year": {"$nin": [1957, 1999]}}, {"c", "d"}),
    "there": ({"year": {"$exists": True}}, {"a", "b", "c"}),
    "not there": ({"year": {"$exists": False}}, {"d"}),
    "begins": ({"title": {"$startsWith": "Пу"}}, {"a"}),
    "like": ({"title": {"$like": "пУ*"}}, {"a"}),
    "not like": ({"title": {"$notLike": "пУ*"}}, {"b", "c", "d"}),
    "all": ({"$and": [{"genre": "love"}, {"good": True}]}, {"b"}),
    "any": ({"$or": [{"good": False}, {"year": {"$lt": 1960}}]}, {"a", "c"}),
    "quotes": ({"title": "'; DROP TABLE vector_item; --"}, {"d"}),
    "nothing": ({"none": 1}, set()),
}


@pytest.fixture(scope="module")
def movies(vectors: Any) -> dict[str, str]:
    place = new_index(vectors, metadataConfiguration={"nonFilterableMetadataKeys": ["text"]})
    rows = [
        vector("a", 1, 0, 0, genre="war", year=1957, title="Пути славы", text="x" * 30_000),
        vector("b", 0, 1, 0, genre=["love", "crime"], year=1999, good=True),
        vector("c", 0, 0, 1, genre=["love"], year=1960, good=False),
        vector("d", 1, 1, 1, title="'; DROP TABLE vector_item; --"),
    ]
    vectors.put_vectors(**place, vectors=rows)
    return place


@pytest.mark.parametrize("case", FILTERS)
def test_filters(vectors: Any, movies: dict[str, str], case: str) -> None:
    wanted, keys = FILTERS[case]
    assert set(nearest(vectors, movies, (1, 1, 1), filter=wanted)) == keys


def test_a_key_that_was_left_out_of_filters_is_refused_there_and_returned(vectors: Any, movies: dict[str, str]) -> None:
    query = {"queryVector": {"float32": [1, 0, 0]}, "topK": 1}
    assert refusal(vectors.query_vectors, **movies, **query, filter={"text": "x"}) == (400, "ValidationException")
    [found] = vectors.query_vectors(**movies, **query, returnMetadata=True)["vectors"]
    assert (found["key"], len(found["metadata"]["text"])) == ("a", 30_000)


@pytest.mark.parametrize(
    "wrong",
    [
        vector("a", 1, 2),
        vector("a", 0, 0, 0),
        vector("a", 1, 2, 1e300),
        vector("a", 1, 2, 3, long="x" * 3_000),
        vector("a", 1, 2, 3, nested={"a": 1}),
        vector("a\0", 1, 2, 3),
        {"key": "a", "data": {"float32": [1, 2, 3]}, "metadata": {str(number): 1 for number in range(60)}},
    ],
)
def test_wrong_vectors_are_refused_and_none_of_the_request_is_kept(
    vectors: Any, index: dict[str, str], wrong: dict[str, Any]
) -> None:
    assert refusal(vectors.put_vectors, **index, vectors=[vector("good", 1, 2, 3), wrong]) == (
        400,
        "ValidationException",
    )
    assert vectors.list_vectors(**index)["vectors"] == []


def test_only_who_may_sees_anything(s3_node: S3Node, vectors: Any, index: dict[str, str]) -> None:
    vectors.put_vectors(**index, vectors=[vector("a", 1, 2, 3, secret="x")])
    bucket = index["vectorBucketName"]
    query = {"queryVector": {"float32": [1, 0, 0]}, "topK": 1}
    place = f"arn:aws:s3vectors:us-east-1:default:bucket/{bucket}/index/*"
    _, app = new_user(s3_node, document(allow("s3vectors:QueryVectors", resource=place)))
    reader = app.client("s3vectors")
    wait_until(lambda: nearest(reader, index, (1, 0, 0)) == ["a"], "the policy counts")
    assert refusal(reader.query_vectors, **index, **query, returnMetadata=True) == (403, "AccessDeniedException")
    assert refusal(reader.get_vectors, **index, keys=["a"]) == (403, "AccessDeniedException")
    assert refusal(reader.list_vector_buckets) == (403, "AccessDeniedException")
    missing = {"vectorBucketName": "there-is-none", "indexName": "movies"}
    assert refusal(reader.get_vectors, **missing, keys=["a"]) == (403, "AccessDeniedException")
    other = s3_node.other.client("s3vectors")
    assert refusal(other.get_vectors, **index, keys=["a"]) == (404, "NotFoundException")
    arn = f"arn:aws:s3vectors:us-east-1:default:bucket/{bucket}/index/movies"
    assert refusal(other.get_vectors, indexArn=arn, keys=["a"]) == (403, "AccessDeniedException")


def test_a_policy_of_the_bucket_allows_and_denies(s3_node: S3Node, vectors: Any, index: dict[str, str]) -> None:
    vectors.put_vectors(**index, vectors=[vector("a", 1, 2, 3)])
    bucket = index["vectorBucketName"]
    user, app = new_user(s3_node, document(allow("s3vectors:ListVectors")))
    reader = app.client("s3vectors")
    principal = {"AWS": f"arn:aws:iam::default:user/{user}"}
    statement = {"Principal": principal, "Resource": "*"}
    text = document(
        {"Effect": "Allow", "Action": "s3vectors:GetVectors", **statement},
        {"Effect": "Deny", "Action": "s3vectors:ListVectors", **statement},
    )
    vectors.put_vector_bucket_policy(vectorBucketName=bucket, policy=text)
    assert vectors.get_vector_bucket_policy(vectorBucketName=bucket)["policy"] == text
    assert [one["key"] for one in reader.get_vectors(**index, keys=["a"])["vectors"]] == ["a"]
    assert refusal(reader.list_vectors, **index) == (403, "AccessDeniedException")
    vectors.delete_vector_bucket_policy(vectorBucketName=bucket)
    assert refusal(reader.get_vectors, **index, keys=["a"]) == (403, "AccessDeniedException")
    unsupported = allow("s3vectors:*", Principal="*", Condition={"StringEquals": {"s3vectors:sseType": "AES256"}})
    for wrong in (document(allow("s3:GetObject")), document(unsupported)):
        refused = refusal(vectors.put_vector_bucket_policy, vectorBucketName=bucket, policy=wrong)
        assert refused == (400, "ValidationException")


@pytest.mark.parametrize("suffix", ["", "/index/movies"], ids=["bucket", "index"])
def test_concurrent_changes_of_settings_are_all_kept(vectors: Any, index: dict[str, str], suffix: str) -> None:
    bucket = {"vectorBucketName": index["vectorBucketName"]}
    arn = vectors.get_vector_bucket(**bucket)["vectorBucket"]["vectorBucketArn"] + suffix
    policy = document(allow("s3vectors:GetVectors", Effect="Deny", Principal="*"))
    tags = {f"tag-{number}": "set" for number in range(40)}
    with ThreadPoolExecutor(8) as pool:
        calls = [pool.submit(vectors.tag_resource, resourceArn=arn, tags={key: "set"}) for key in tags]
        vectors.put_vector_bucket_policy(**bucket, policy=policy)
        vectors.update_index_mode(**index, indexMode="ENHANCED")
    assert not any(call.exception() for call in calls)
    too_many = {f"more-{number}": "set" for number in range(11)}
    assert refusal(vectors.tag_resource, resourceArn=arn, tags=too_many) == (400, "ValidationException")
    assert vectors.list_tags_for_resource(resourceArn=arn)["tags"] == tags
    assert vectors.get_vector_bucket_policy(**bucket)["policy"] == policy
    assert vectors.get_index(**index)["index"]["indexMode"] == "ENHANCED"


def test_a_name_is_free_at_once_and_empty(vectors: Any, index: dict[str, str]) -> None:
    chance = random.Random(1)
    rows = [vector(str(number), *(chance.random() for _ in range(3))) for number in range(100)]
    vectors.put_vectors(**index, vectors=rows)
    vectors.delete_index(**index)
    assert refusal(vectors.list_vectors, **index) == (404, "NotFoundException")
    vectors.create_index(**index, dataType="float32", dimension=3, distanceMetric="cosine")
    assert vectors.list_vectors(**index)["vectors"] == []


def test_a_large_result_comes_in_pages_that_writes_do_not_shift(vectors: Any) -> None:
    line = new_index(vectors, 1, "euclidean", metadataConfiguration={"nonFilterableMetadataKeys": ["text"]})
    keys = [f"{number:04d}" for number in range(1_200)]
    for start in range(0, len(keys), 400):
        # Three vectors have each distance, so pages end within a tie.
        vectors.put_vectors(**line, vectors=[vector(key, int(key) // 3, text=key) for key in keys[start : start + 400]])
    query = {**line, "queryVector": {"float32": [0]}}

    def pages(**more: Any) -> list[list[str]]:
        found = vectors.get_paginator("query_vectors").paginate(**query, **more)
        return [[one["key"] for one in page["vectors"]] for page in found]

    assert pages(topK=1_000) == [keys[:1_000]]
    assert pages(topK=1_001) == [keys[:1_000], keys[1_000:1_001]]
    assert pages(topK=10_000) == [keys[:1_000], keys[1_000:]]
    assert pages(topK=250, returnMetadata=True) == [keys[:100], keys[100:200], keys[200:250]]

    token = vectors.query_vectors(**query, topK=2_000)["nextToken"]
    vectors.delete_vectors(**line, keys=keys[:10])
    assert [one["key"] for one in vectors.query_vectors(**query, topK=2_000, nextToken=token)["vectors"]] == keys[
        1_000:
    ]
    for wrong in ({"topK": 10_001}, {"topK": 2_001, "nextToken": token}, {"topK": 2_000, "nextToken": "ü"}):
        assert refusal(vectors.query_vectors, **query, **wrong) == (400, "ValidationException")
