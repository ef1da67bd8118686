"""GetSearchIndex: which documents have no words, and why."""

from __future__ import annotations

from typing import Any

from tests.support.s3_node import S3Node
from tests.support.text_search import keys, make_index, state


def test_documents_that_cannot_be_read(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a.txt", Body=bytes(range(256)))
    s3.put_object(Bucket=bucket, Key="b.txt", Body=b"text", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    s3.put_object(Bucket=bucket, Key="c.txt", Body=b"text")
    make_index(s3_node.main, bucket)
    assert keys(s3_node.main, bucket, "text") == {"c.txt"}
    assert state(s3_node.main, bucket)["failed"] == {
        "a.txt": "its content is not what its name or content type says; check that it opens",
        "b.txt": "it is encrypted with SSE-C or SSE-KMS, and the index would expose its text",
    }
