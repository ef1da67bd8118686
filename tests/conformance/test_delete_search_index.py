"""DeleteSearchIndex: objects stay, their words are found no more."""

from __future__ import annotations

from typing import Any

from tests.support.s3_node import S3Node
from tests.support.text_search import keys, make_index


def test_delete(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    s3.put_object(Bucket=bucket, Key="1.txt", Body=b"word")
    make_index(app, bucket)
    assert keys(app, bucket, "word") == {"1.txt"}
    assert app.raw("DELETE", f"/{bucket}", "searchIndex").status == 204
    assert app.raw("GET", f"/{bucket}", "searchIndex").status == 404
    assert keys(app, bucket, "word") == set()
    assert s3.get_object(Bucket=bucket, Key="1.txt")["Body"].read() == b"word"
