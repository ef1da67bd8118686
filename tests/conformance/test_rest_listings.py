"""REST lists objects through the S3 gateway of its own worker, with which it shares its database connections."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.support.s3_node import S3Node

CLIENTS = 64


def test_more_listings_than_connections_do_not_wait_for_each_other(s3_node: S3Node, s3: Any, bucket: str) -> None:
    names = [f"{bucket}-{number}" for number in range(CLIENTS)]  # The gateway has to look each of them up.
    for name in names:
        s3.create_bucket(Bucket=name)
    s3_node.rest_get("regions")  # Signs in.
    with ThreadPoolExecutor(CLIENTS) as clients:
        replies = list(clients.map(s3_node.rest_get, [f"buckets/{name}/objects" for name in names]))
    for name in names:
        s3.delete_bucket(Bucket=name)
    assert [reply.status_code for reply in replies] == [200] * CLIENTS
