"""The drive that the embedded database shares with the only store: full of objects, it must still let them go."""

from __future__ import annotations

import io
import os
import tarfile
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.support.crashes.damaged_node import MIB, can_mount, small_drive
from tests.support.crashes.drive_node import drive_node
from tests.support.metadata import rows
from tests.support.node_process import running_node
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")


def refused(call: Any, **arguments: Any) -> bool:
    try:
        call(Bucket="bucket", **arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InsufficientStorage"
        return True
    return False


def fill_into_the_reserve(drive: Path) -> Path:
    """Return the file that takes the room."""
    room, ballast = os.statvfs(drive), drive / "ballast"
    with ballast.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, room.f_bavail * room.f_frsize - 100 * MIB)
    return ballast


def test_the_probe_of_the_cluster_fails_while_only_the_database_refuses_uploads(tmp_path: Path) -> None:
    with small_drive(tmp_path / "d1", mib=600), drive_node(tmp_path, 3, {"EMBEDDED_DATABASE_MIRRORS": "off"}) as node:
        node.start()
        node.app.s3().create_bucket(Bucket="bucket")

        def statuses() -> tuple[int, int, int]:
            ready, cluster = (node.life.get(path)[0] for path in ("/ready", "/minio/health/cluster"))
            return ready, cluster, node.app.raw("PUT", "/bucket/key", body=b"small").status

        ballast = fill_into_the_reserve(tmp_path / "d1")
        wait_until(lambda: statuses() == (200, 503, 507), "the probe fails with the uploads")
        ballast.unlink()
        wait_until(lambda: statuses() == (200, 200, 200), "both work again")


def test_a_full_drive_takes_no_object_however_small_and_lets_them_go(tmp_path: Path) -> None:
    drive = tmp_path / "d1"
    with small_drive(drive, mib=600), running_node(tmp_path, workers=1) as node:
        connection = {
            "endpoint_url": node.url,
            "region_name": node.region,
            "aws_access_key_id": node.access_key,
            "aws_secret_access_key": node.secret_key,
            "config": Config(retries={"total_max_attempts": 1}),
        }
        s3 = boto3.client("s3", **connection)
        s3.create_bucket(Bucket="bucket")
        s3.put_object(Bucket="bucket", Key="small", Body=b"small")
        app = App(node.url, node.region, node.access_key, node.secret_key)
        vectors = boto3.client("s3vectors", **connection)
        vectors.create_vector_bucket(vectorBucketName="vectors")
        index = {"vectorBucketName": "vectors", "indexName": "index"}
        vectors.create_index(**index, dataType="float32", dimension=2, distanceMetric="euclidean")
        ballast = fill_into_the_reserve(drive)
        wait_until(lambda: refused(s3.put_object, Key="small", Body=b"small"), "the drive is found to be full")
        assert refused(s3.put_object, Key="more", Body=bytes(MIB))
        assert refused(s3.copy_object, Key="more", CopySource="bucket/small")
        assert refused(s3.create_multipart_upload, Key="more")
        assert refused(s3.put_object_tagging, Key="small", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        assert app.raw("PUT", "/bucket/notes", "personaldb", body=b"CREATE TABLE t (id)").status == 507
        with pytest.raises(ClientError, match="Too few drives have room"):
            vectors.put_vectors(**index, vectors=[{"key": "a", "data": {"float32": [1.0, 2.0]}}])
        assert s3.get_object(Bucket="bucket", Key="small")["Body"].read() == b"small"
        s3.delete_object(Bucket="bucket", Key="small")
        assert s3.list_objects_v2(Bucket="bucket")["KeyCount"] == 0
        ballast.unlink()
        wait_until(lambda: not refused(s3.put_object, Key="again", Body=b"small"), "there is room again")


@pytest.mark.slow
def test_the_space_of_deleted_tiny_objects_returns_to_a_nearly_full_drive(tmp_path: Path) -> None:
    bodies = {f"{number:04}": os.urandom(1000) for number in range(2000)}
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as tar:
        for name, body in bodies.items():
            (entry := tarfile.TarInfo(name)).size = len(body)
            tar.addfile(entry, io.BytesIO(body))
    with small_drive(tmp_path / "d1", mib=380), drive_node(tmp_path, 1) as node:
        node.start()
        s3, extract = node.app.s3(), {"snowball-auto-extract": "true"}
        s3.create_bucket(Bucket="bucket")
        s3.put_object(Bucket="bucket", Key="all.tar", Body=archive.getvalue(), Metadata=extract)
        [(name,)] = rows(node.databases.regional_url, "SELECT pg_relation_filepath('object_version')")
        table = node.primary / "postgres" / "data" / name
        full_bytes, names = table.stat().st_size, list(bodies)
        s3.delete_objects(Bucket="bucket", Delete={"Objects": [{"Key": key} for key in names[:1000]]})
        wait_until(lambda: table.stat().st_size < 0.7 * full_bytes, "the file has shrunk", pause_seconds=0.5)
        assert all(node.app.raw("GET", f"/bucket/{key}").body == bodies[key] for key in names[1000::25])
