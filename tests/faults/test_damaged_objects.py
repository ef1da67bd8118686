"""Replication, ZIP downloads and backups of an object that is damaged far from its beginning."""

from __future__ import annotations

import io
import random
import zipfile
from pathlib import Path

import pytest

from tests.support.console_person import ConsolePerson
from tests.support.crashes.drive_node import flip_byte
from tests.support.node_process import NodeFailed, running_node
from tests.support.requests.replication import replicate, rule, status, wait_for
from tests.support.s3_node import App

pytestmark = pytest.mark.long

MIB = 1024 * 1024
DATA = random.Random(1).randbytes(9 * MIB)


def test_damage_is_reported_and_does_not_spread(tmp_path: Path) -> None:
    with running_node(tmp_path, workers=1) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        for bucket in ("source", "early", "late"):
            s3.create_bucket(Bucket=bucket)
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        s3.upload_fileobj(io.BytesIO(DATA), "source", "parts")
        version = s3.put_object(Bucket="source", Key="whole", Body=DATA)["VersionId"]
        shards = [each for each in node.storage[0].glob("shards/*/*/*") if each.stat().st_size > 7 * MIB]
        s3.put_object(Bucket="source", Key="intact", Body=DATA)
        existing = {"ExistingObjectReplication": {"Status": "Enabled"}}
        replicate(s3, "source", rule("early", **existing))
        wait_for(s3, "source", "COMPLETED", "parts", "whole")
        # One read fails before its response begins, and the other in the middle of it.
        for shard, offset in zip(shards, (4 * MIB + MIB // 2, 6 * MIB + MIB // 2), strict=True):
            flip_byte(shard, offset)

        for key in ("parts", "whole"):
            replica = s3.get_object(Bucket="early", Key=key)
            assert replica["ETag"] == s3.head_object(Bucket="source", Key=key)["ETag"]
            assert replica["Body"].read() == DATA
        assert "Uploads" not in s3.list_multipart_uploads(Bucket="early")
        check_archive(
            ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
        )
        with pytest.raises(NodeFailed, match="ended with 1") as backup:
            node.manage("backup_create", str(tmp_path / "backup"))
        assert str(backup.value).count("lacks the content") == 2
        assert f"'whole' in source (version {version})" in str(backup.value)
        assert "'parts' in source" in str(backup.value)

        replicate(s3, "source", rule("late"))
        copy = s3.copy_object(Bucket="source", Key="whole", CopySource="source/whole", MetadataDirective="REPLACE")
        s3.put_object(Bucket="source", Key="whole", Body=b"good again")
        wait_for(s3, "source", "COMPLETED", "whole")
        assert status(s3, "source", "whole", VersionId=copy["VersionId"]) == "FAILED"
        assert s3.get_object(Bucket="late", Key="whole")["Body"].read() == b"good again"


def check_archive(admin: ConsolePerson) -> None:
    page, unreadable = "control/bucket/objects/source/zip/", []
    step = {"next": ["", ""], "resume": ["intact", 4 * MIB]}
    while step["next"]:
        _, step = admin.request(f"{page}check/", items=[{"folder": ""}], after=step["next"], resume=step.get("resume"))
        unreadable += [line.partition(":")[0] for line in step["unreadable"]]
    assert unreadable == ["parts", "whole"]
    with admin.download(page, items='[{"folder": ""}]', skip="1") as response:
        archive = zipfile.ZipFile(io.BytesIO(response.read()))
    assert archive.namelist() == ["intact", "MISSING-FILES.txt"]
    assert archive.read("intact") == DATA
    assert len(archive.read("MISSING-FILES.txt").splitlines()) == 2
