"""Compressed objects behave like others through every interface of a running node."""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from anvil.client import Client
from tests.support import text_search
from tests.support.compression import log_lines
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.metadata import assert_consistent, rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.requests import replication
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(600)]

MIB = 1 << 20
OPTIONS = PACK_AT_ONCE | {
    "EMBEDDED_DATABASE_MIRRORS": "off",
    "COMPRESS_OBJECTS": ".log",
    "ANVIL_SECRET_ENCRYPTION_KEY": random.Random(0).randbytes(32).hex(),
}
BODIES = {f"{size}.log": log_lines(size).rpartition(b"\n")[0] for size in (9000, 200_000, 2 * MIB)}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DriveNode]:
    with drive_node(tmp_path_factory.mktemp("compression"), 3, OPTIONS) as made:
        made.start()
        yield made


def compressed_keys(node: DriveNode, bucket: str) -> set[str]:
    [(bucket_id,)] = rows(node.databases.global_url, "SELECT id FROM control_bucket WHERE name = %s", [bucket])
    query = "SELECT key FROM object_version WHERE bucket_id = %s AND compressed_size < size"
    return {key for (key,) in rows(node.databases.regional_url, query, [bucket_id])}


def fill(node: DriveNode, bucket: str) -> Any:
    s3 = node.app.s3()
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for key, body in BODIES.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, ContentType="text/plain")
    assert compressed_keys(node, bucket) == set(BODIES)
    return s3


def read_all(s3: Any, bucket: str) -> dict[str, bytes]:
    return {key: s3.get_object(Bucket=bucket, Key=key, ChecksumMode="ENABLED")["Body"].read() for key in BODIES}


def upload(s3: Any, bucket: str, key: str, parts: list[bytes | dict[str, str]], **options: str) -> None:
    """Upload an object in parts, each of which is a body or the arguments of a copy."""
    target = {"Bucket": bucket, "Key": key}
    target["UploadId"], sent = s3.create_multipart_upload(**target, **options)["UploadId"], []
    for number, part in enumerate(parts, 1):
        if isinstance(part, bytes):
            result = s3.upload_part(**target, PartNumber=number, Body=part)
        else:
            result = s3.upload_part_copy(**target, PartNumber=number, **part)["CopyPartResult"]
        sent.append({"PartNumber": number, "ETag": result["ETag"]})
    s3.complete_multipart_upload(**target, MultipartUpload={"Parts": sent})


def test_random_ranges_of_multipart_and_copied_objects_equal_the_original(node: DriveNode) -> None:
    s3, choices = node.app.s3(), random.Random(1)
    s3.create_bucket(Bucket="parts")
    parts = [log_lines(5 * MIB + 7), choices.randbytes(5 * MIB), log_lines(70_000, seed=1)]
    data = b"".join(parts)
    upload(s3, "parts", "a.log", [*parts])
    spans = (f"0-{5 * MIB + 6}", f"{5 * MIB + 7}-{10 * MIB + 99}", f"{10 * MIB + 100}-{len(data) - 1}")
    for key in ("parts.log", "parts.raw"):
        upload(s3, "parts", key, [{"CopySource": "parts/a.log", "CopySourceRange": f"bytes={span}"} for span in spans])
    assert len(rows(node.databases.regional_url, "SELECT FROM blob WHERE refs = 2 AND original_size > 5e6")) == 1
    etag = s3.head_object(Bucket="parts", Key="a.log")["ETag"]
    for source, key in (("a.log", "copy.log"), ("a.log", "copy.raw"), ("copy.raw", "again.log")):
        assert s3.copy_object(Bucket="parts", Key=key, CopySource=f"parts/{source}")["CopyObjectResult"]["ETag"] == etag

    assert compressed_keys(node, "parts") == {"a.log", "parts.log", "copy.log", "again.log"}
    for entry in s3.list_objects_v2(Bucket="parts")["Contents"]:
        assert entry["Size"] == len(data)
        for first, last in [(0, len(data) - 1), *(sorted(choices.sample(range(len(data)), 2)) for _ in range(10))]:
            found = s3.get_object(Bucket="parts", Key=entry["Key"], Range=f"bytes={first}-{last}")["Body"].read()
            assert found == data[first : last + 1]
    assert s3.get_object(Bucket="parts", Key="a.log", PartNumber=3)["Body"].read() == parts[2]
    node.command("verify", "--read")


def test_the_default_skips_objects_that_ask_for_encryption(node: DriveNode) -> None:
    s3, body = fill(node, "secrets"), log_lines(9000)
    for algorithm in ("AES256", "aws:kms"):
        s3.put_object(Bucket="secrets", Key=f"{algorithm}.log", Body=body, ServerSideEncryption=algorithm)
        upload(s3, "secrets", f"{algorithm}-parts.log", [body], ServerSideEncryption=algorithm)
        s3.copy_object(
            Bucket="secrets", Key=f"{algorithm}-copy.log", CopySource="secrets/9000.log", ServerSideEncryption=algorithm
        )
    assert compressed_keys(node, "secrets") == set(BODIES)


def test_search_select_grpc_and_replication_see_the_original(node: DriveNode) -> None:
    s3, app = fill(node, "source"), node.app
    text_search.make_index(app, "source")
    assert text_search.keys(app, "source", "harbour") == set(BODIES)
    with Client(app.url, app.access_key, app.secret_key) as client:
        for key, body in BODIES.items():
            client.bucket("source").put(f"grpc/{key}", body)
            assert client.bucket("source").get(f"grpc/{key}", offset=77).read() == body[77:]
            events = s3.select_object_content(
                Bucket="source",
                Key=key,
                Expression="SELECT count(*) FROM S3Object",
                ExpressionType="SQL",
                InputSerialization={"JSON": {"Type": "LINES"}},
                OutputSerialization={"CSV": {}},
            )["Payload"]
            assert [int(each["Records"]["Payload"]) for each in events if "Records" in each] == [len(body.splitlines())]
    assert len(compressed_keys(node, "source")) == 2 * len(BODIES)

    s3.create_bucket(Bucket="replica")
    node.command("buckets_set_compression", "--bucket", "replica", "--compression", "off")
    s3.put_bucket_versioning(Bucket="replica", VersioningConfiguration={"Status": "Enabled"})
    replication.replicate(s3, "source", replication.rule("replica", ExistingObjectReplication={"Status": "Enabled"}))
    replication.wait_for(s3, "source", "COMPLETED", *BODIES)
    assert (read_all(s3, "replica"), compressed_keys(node, "replica")) == (BODIES, set())


def check_restored(node: DriveNode, bucket: str) -> None:
    def saved_share() -> float:
        shown = json.loads(node.command("buckets_show", "--bucket", bucket, "--format", "json").stdout)
        return shown["saved_bytes"] / sum(map(len, BODIES.values()))

    wait_until(lambda: 0.75 < saved_share() < 1, "the saving is counted", pause_seconds=1)
    assert read_all(node.app.s3(), bucket) == BODIES
    node.command("verify", "--read")


def test_restores_keep_the_content_and_the_saving(node: DriveNode, tmp_path: Path) -> None:
    s3, place = fill(node, "saved"), str(tmp_path / "backups")
    wait_until_packed(node.databases.regional_url)
    node.command("backup_create", place)
    s3.create_bucket(Bucket="restored")
    s3.put_bucket_versioning(Bucket="restored", VersioningConfiguration={"Status": "Enabled"})
    node.command("backup_restore", place, "--bucket", "saved", "--into", "restored")
    check_restored(node, "restored")
    assert_consistent(node.databases.regional_url)
    with drive_node(tmp_path / "new", 1, OPTIONS) as new:
        new.start()
        new.command("backup_restore", place)
        new.credentials = node.credentials
        check_restored(new, "saved")
