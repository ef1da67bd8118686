"""`anvil speedtest` measures a node, names the slowest part and leaves nothing behind."""

from __future__ import annotations

import pytest

from anvil_site.speedtest.results import Measurement, conclusions
from tests.support.s3_node import S3Node


def test_a_node_is_measured_and_left_clean(s3_node: S3Node) -> None:
    report = s3_node.manage("speedtest", "--seconds", "0.1", "--concurrency", "2")
    assert [row["test"] for row in report["results"]] == ["write", "read", "PUT", "GET", "PUT", "GET"]
    assert all(row["bytes_per_second"] > 0 for row in report["results"])
    assert report["conclusions"][-1].startswith("The slowest part is")
    assert not [tenant for tenant in s3_node.manage("tenants_list") if tenant["name"].startswith("smoke-")]


@pytest.mark.parametrize(
    ("drive", "link", "expected"),
    [(50, 900, "the drive c"), (400, 110, "the link b"), (400, 900, "request processing")],
)
def test_the_limit_of_uploads_is_named(drive: int, link: int, expected: str) -> None:
    results = [
        *(Measurement("drive", name, "write", rate) for name, rate in {"a": 500, "b": 500, "c": drive}.items()),
        *(Measurement("network", name, "send", rate) for name, rate in {"a": 1000, "b": link}.items()),
        Measurement("s3", "large", "PUT", 90),
    ]
    assert expected in conclusions(results, nodes=3, expansion=1.5)[-1]
