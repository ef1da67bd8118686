"""The purge of a tenant on a single node with the default options. `test_tenants_in_regions.py` has two regions."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from tests.integration.node.conftest import Node


def test_the_node_purges_the_tenant_of_its_first_key(module_node: Node) -> None:
    s3 = module_node.s3()
    s3.create_bucket(Bucket="leaving")
    s3.put_object(Bucket="leaving", Key="key", Body=b"content")
    s3.create_multipart_upload(Bucket="leaving", Key="unfinished")
    module_node.command("tenants_disable", "--name", "default")
    result = module_node.command("tenants_delete", "--name", "default", "--purge", "--yes", "--format", "json")

    shown = json.loads(result.stdout)
    [counts] = shown["deleted"]["regions"].values()
    assert counts.items() >= {("buckets", 1), ("versions", 1), ("bytes", 7), ("unfinished_uploads", 1)}
    until = {each["place"]: each["until"] for each in shown["traces"]}
    left = datetime.fromisoformat(until["snapshots"]) - datetime.now(UTC)
    assert timedelta(minutes=30) < left < timedelta(hours=6)
    assert until["snapshots"] < until["drives"] < until["packs"] < until["journal"]
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        s3.list_objects_v2(Bucket="leaving")
