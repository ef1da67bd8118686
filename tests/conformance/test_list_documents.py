"""Lists of analytics, inventory, metrics and tiering configurations."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.requests.kept_documents import BY_ID, put
from tests.support.s3_node import refusal


@pytest.mark.parametrize("word", BY_ID)
def test_all_of_one_kind(s3: Any, bucket: str, word: str) -> None:
    function = {"IntelligentTiering": "intelligent_tiering"}.get(word, word.lower())
    listed = getattr(s3, f"list_bucket_{function}_configurations")
    assert f"{word}ConfigurationList" not in listed(Bucket=bucket)
    for name in ("b", "a"):
        put(s3, word, bucket, name)
    reply = listed(Bucket=bucket)
    assert reply[f"{word}ConfigurationList"] == [{"Id": name, **BY_ID[word]} for name in ("a", "b")]
    assert reply["IsTruncated"] is False


@pytest.mark.slow
def test_pages_of_a_hundred(s3: Any, bucket: str) -> None:
    names = [f"m{number:03}" for number in range(101)]
    for name in names:
        put(s3, "Metrics", bucket, name)
    first = s3.list_bucket_metrics_configurations(Bucket=bucket)
    assert [row["Id"] for row in first["MetricsConfigurationList"]] == names[:100]
    assert first["IsTruncated"]
    rest = s3.list_bucket_metrics_configurations(Bucket=bucket, ContinuationToken=first["NextContinuationToken"])
    assert ([row["Id"] for row in rest["MetricsConfigurationList"]], rest["IsTruncated"]) == (names[100:], False)
    assert refusal(s3.list_bucket_metrics_configurations, Bucket=bucket, ContinuationToken="made up") == (
        400,
        "InvalidArgument",
    )
