"""PutSearchIndex: of some of the objects, then of all."""

from __future__ import annotations

from typing import Any

from tests.support.s3_node import S3Node
from tests.support.text_search import keys, make_index


def test_another_definition_takes_the_place_of_the_first(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    for key in ("a/1.txt", "b/1.txt", "b/1.md"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"word")
    make_index(app, bucket, prefix="b/", suffix=".txt")
    assert keys(app, bucket, "word") == {"b/1.txt"}
    make_index(app, bucket)
    assert keys(app, bucket, "word") == {"a/1.txt", "b/1.txt", "b/1.md"}
