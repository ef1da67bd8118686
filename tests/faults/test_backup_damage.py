"""Backups, restores and repairs when the cluster or the backup has lost some of its content."""

from __future__ import annotations

import hashlib
import json
import re
import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support import snapshots
from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import DriveNode, drive_node, flip_byte
from tests.support.metadata import assert_consistent, rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.s3_node import refusal
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

OPTIONS = PACK_AT_ONCE | {
    "ANVIL_SECRET_ENCRYPTION_KEY": hashlib.sha256(b"the server key").hexdigest(),
    "EMBEDDED_DATABASE_MIRRORS": "off",
    "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0",
    "COMPRESS_OBJECTS": ".csv",
}
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "7" * 32}
SMALL = {
    **{f"row-{number}": content(f"row {number}", 20_000) for number in range(6)},
    "secret-row": content("secret row", 9000),
    "row.csv": b"".join(b"%d,walrus\n" % number for number in range(3000)),
    "blob": content("blob", 100_000),
    "secret-blob": content("secret blob", 100_000),
}
LARGE = {"large": content("large", 1_500_000), "parts": content("parts", (5 << 20) + 100)}


def fill(s3: Any) -> None:
    s3.create_bucket(Bucket="data")
    for key, body in (*SMALL.items(), ("large", LARGE["large"])):
        s3.put_object(Bucket="data", Key=key, Body=body, **(CUSTOMER_KEY if "secret" in key else {}))
    upload = {"Bucket": "data", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate((LARGE["parts"][: 5 << 20], LARGE["parts"][5 << 20 :]), 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def readable(s3: Any, bucket: str = "data") -> dict[str, bytes]:
    found = {}
    for key in (entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])):
        with suppress(ClientError):
            found[key] = s3.get_object(Bucket=bucket, Key=key, **(CUSTOMER_KEY if "secret" in key else {}))[
                "Body"
            ].read()
    return found


def run(node: DriveNode, *arguments: object, status: int) -> tuple[Any, str]:
    """Run a command, and return its result and its messages."""
    done = node.command(*map(str, arguments), "--format", "json", check=False)
    assert done.returncode == status, done.stderr
    return json.loads(done.stdout), done.stderr


def status_of(node: DriveNode) -> str:
    done = node.command("cluster_status", check=False)
    assert done.returncode == 1
    return done.stdout + done.stderr


def named(pattern: str, messages: str) -> set[str]:
    return set(re.findall(pattern.replace("KEY", "'([^']+)'"), messages))


def location(node: DriveNode, key: str) -> tuple[str, int]:
    query = "SELECT coalesce(pack_id, blob_id)::text, pack_offset FROM object_version WHERE key = %s AND size > 0"
    return rows(node.databases.regional_url, query, [key])[0]


def lose_shards(node: DriveNode, blob_id: str, *, first: int = 0) -> None:
    """Delete the shard files of a blob from the index `first` on."""
    query = "SELECT coalesce(coded_as, id)::text FROM blob WHERE id = %s"
    [(name,)] = rows(node.databases.regional_url, query, [blob_id])
    lost = [file for file in snapshots.object_files(node.paths) if name in file.name and int(file.name[37:]) >= first]
    assert lost
    for file in lost:
        file.unlink()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[DriveNode]:
    """A node with the profile 2+1 whose small objects are packed. The backup in `place` is from before that."""
    with drive_node(tmp_path, 3, OPTIONS) as node:
        node.start(PACK_AFTER_SECONDS="0")
        fill(node.app.s3())
        node.command("backup_create", str(tmp_path / "place"))
        node.stop()
        node.start()
        wait_until_packed(node.databases.regional_url)
        yield node


def test_a_partly_lost_pack_is_saved_restored_and_repaired(node: DriveNode, tmp_path: Path) -> None:
    place, s3, everything = tmp_path / "place", node.app.s3(), SMALL | LARGE
    [before] = (each.name for each in (place / "backups").iterdir())
    for pack_id in {location(node, key)[0] for key in SMALL}:
        lose_shards(node, pack_id, first=1)
    left = readable(s3)
    lost = SMALL.keys() - left.keys()
    assert lost and SMALL.keys() & left.keys()

    made, messages = run(node, "backup_create", place, "--keep", "1", status=1)
    assert (made["removed"], named("lacks the content of KEY", messages)) == ([], lost)
    with drive_node(tmp_path / "new", 1, OPTIONS) as new:
        new.start()
        _, messages = run(new, "backup_restore", place, status=1)
        assert f"Lost objects: {len(lost)}," in status_of(new)
        new.credentials = node.credentials
        assert (readable(new.app.s3()), named("lacks the content of KEY", messages)) == (left, lost)
        _, messages = run(new, "backup_restore", place, "--bucket", "data", "--repair", status=1)
        assert named("KEY is still unreadable", messages) == lost
        run(new, "backup_restore", place, before, "--bucket", "data", "--repair", status=0)
        assert readable(new.app.s3()) == everything
        run(new, "backup_create", tmp_path / "of-new", status=0)

    s3.put_object(Bucket="data", Key="later", Body=content("later", 1_100_000))
    lose_shards(node, location(node, "later")[0])
    _, messages = run(node, "backup_restore", place, before, "--bucket", "data", "--repair", status=1)
    assert (readable(s3), named("KEY is still unreadable", messages)) == (everything, {"later"})
    assert "Lost objects: 1," in status_of(node)
    assert "Shard read failed" not in messages
    s3.delete_object(Bucket="data", Key="later")
    assert run(node, "backup_create", place, "--keep", "1", status=0)[0]["removed"] == [before, made["backup"]]
    assert not list(place.rglob("*.partial"))
    assert_consistent(node.databases.regional_url)


def test_the_status_follows_a_repair_that_takes_two_backups(node: DriveNode, tmp_path: Path) -> None:
    url, damaged = node.databases.regional_url, shutil.copytree(tmp_path / "place", tmp_path / "damaged")
    parts = [blob_id for (blob_id,) in rows(url, "SELECT blob_id::text FROM version_part ORDER BY number")]
    for blob_id in parts:
        lose_shards(node, blob_id, first=1)
    flip_byte(next(damaged.rglob(parts[0])), 100)
    run(node, "verify", status=1)
    run(node, "backup_restore", damaged, "--bucket", "data", "--repair", status=1)
    assert "Lost objects: 1," in status_of(node)

    assert "parts" not in readable(node.app.s3())
    postpone = "UPDATE task SET due = now() + interval '1 day' WHERE kind = 'RepairBlob' AND holder IS NULL"
    wait_until(lambda: rows(url, f"{postpone} AND last_error IS NOT NULL RETURNING id"), "the repair has failed")
    run(node, "backup_restore", tmp_path / "place", "--bucket", "data", "--repair", status=0)
    wait_until(lambda: node.command("cluster_status", check=False).returncode == 0, "the status is healthy")


def test_damage_in_a_backup_costs_only_the_objects_that_it_touches(node: DriveNode, tmp_path: Path) -> None:
    place, s3 = tmp_path / "packed", node.app.s3()
    run(node, "backup_create", place, status=0)
    shutil.copytree(place, tmp_path / "intact")
    pack_id, offset = location(node, "row-2")
    flip_byte(next(place.rglob(pack_id)), 16 + offset)
    assert named("lacks the content of KEY", run(node, "backup_verify", place, status=1)[1]) == {"row-2"}

    # A restore shares the blobs that the cluster still has, so it must notice that one of them is lost.
    lose_shards(node, location(node, "large")[0])
    s3.create_bucket(Bucket="other")
    _, messages = run(node, "backup_restore", place, "--bucket", "data", "--into", "other", status=1)
    omitted = {"row-2", "secret-row", "secret-blob"}
    assert named("KEY is left out", messages) == omitted
    assert readable(s3, "other") == {key: body for key, body in (SMALL | LARGE).items() if key not in omitted}
    assert_consistent(node.databases.regional_url)


def test_objects_whose_blobs_have_no_row_are_never_read_as_empty(node: DriveNode, tmp_path: Path) -> None:
    """Version 0.2.0 leaves such objects when a restore skips damaged files."""
    place, s3, url = tmp_path / "place", node.app.s3(), node.databases.regional_url
    [before] = (each.name for each in (place / "backups").iterdir())
    wait_until(lambda: not rows(url, "SELECT FROM retired_blobs"), "the previous locations are released")
    used = (
        "SELECT coalesce(blob_id, pack_id) FROM object_version UNION SELECT blob_id FROM version_part WHERE number = 1"
    )
    rows(url, f"DELETE FROM blob WHERE id IN ({used}) RETURNING id")
    s3.put_object(Bucket="data", Key="precious", Body=b"precious")
    part = {"Bucket": "data", "Key": "precious", "PartNumber": 1}
    part["UploadId"] = s3.create_multipart_upload(Bucket="data", Key="precious")["UploadId"]
    for key in ("row-0", "large", "parts"):
        source, target = {"CopySource": f"data/{key}"}, {"Bucket": "data", "Key": "precious"}
        for call, arguments in (
            (s3.get_object, {"Bucket": "data", "Key": key}),
            (s3.get_object, {"Bucket": "data", "Key": key, "Range": "bytes=5-9"}),
            (s3.copy_object, target | source),
            (s3.copy_object, target | source | CUSTOMER_KEY),
            (s3.copy_object, target | source | {"Key": key, "MetadataDirective": "REPLACE"}),
            (s3.upload_part_copy, part | source),
            (s3.rename_object, target | {"RenameSource": key}),
        ):
            assert refusal(call, **arguments) == (503, "ServiceUnavailable"), (call, arguments)
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        query = {"Expression": "SELECT count(*) FROM s3object", "ExpressionType": "SQL"}
        formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
        list(s3.select_object_content(Bucket="data", Key="row.csv", **query, **formats)["Payload"])
    assert readable(s3) == {"precious": b"precious"}

    made, messages = run(node, "backup_create", place, "--keep", "1", status=1)
    assert (made["removed"], named("lacks the content of KEY", messages)) == ([], {*SMALL, *LARGE})
    run(node, "backup_verify", place, status=1)
    rows(url, "UPDATE object_version SET body = NULL WHERE key = 'precious' RETURNING id")  # As after such a copy.
    _, messages = run(node, "backup_restore", place, before, "--bucket", "data", "--repair", status=1)
    assert (readable(s3), named("KEY is still unreadable", messages)) == (SMALL | LARGE, {"precious"})
    assert_consistent(url)
