"""Which objects are compressed."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes, ObjectHeaders
from dataplane.objects.compression.policy import CompressionDefault

BUCKET = BucketRecord(1, "logs", 1, "acme", "local", datetime.now(UTC))


@pytest.mark.parametrize(
    ("key", "content_type", "setting", "expected"),
    [
        ("A.LOG", "", None, True),
        ("a.log.gz", "", None, False),
        ("a", "Text/CSV", None, True),
        ("a", "application/json; charset=utf-8", None, True),
        ("text/a", "image/png", None, False),
        ("a.log", "", False, False),
        ("a.png", "", True, True),
    ],
)
def test_the_bucket_overrides_the_patterns(key: str, content_type: str, setting: bool | None, expected: bool) -> None:
    default, bucket = CompressionDefault((".log", "text/*", "application/json")), replace(BUCKET, compression=setting)
    assert default.selects(bucket, key, ObjectAttributes(ObjectHeaders(content_type))) is expected


@pytest.mark.parametrize("allowed", [False, True])
def test_sse_s3_needs_its_own_option(allowed: bool) -> None:
    assert CompressionDefault(("*",), allowed).selects(BUCKET, "a", ObjectAttributes(requests_sse_s3=True)) is allowed
