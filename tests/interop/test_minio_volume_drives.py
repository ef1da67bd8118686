"""The reader of volumes finds what MinIO serves, although drives disagree, were replaced or were decommissioned."""

from __future__ import annotations

import random
import shutil
import uuid
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgpack
import pytest

from anvil.s3.errors import FatalError
from anvil_cli.minio_volume.identities import read_identities
from anvil_cli.minio_volume.layout import Finding
from tests.support.programs.import_command import content, public_policy
from tests.support.programs.minio_access import admin_session
from tests.support.programs.minio_drives import decommission, drive_offline, edit_metadata, replace_drive, wipe_drive
from tests.support.programs.minio_volumes import MIB, Volume

LARGE = random.Random(0).randbytes(2 * MIB)
OBJECTS = {"large": LARGE, "small": b"small", "empty": b"", "encrypted-copy": b"small", "plain-copy": b"small"}
FOUR = ("d{1...4}",)


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Volume:
    """Eight drives with six data shards, so that the quorums for content, tiers and empty objects all differ."""
    volume = Volume(tmp_path_factory.mktemp("original"), ("d{1...8}",))
    with volume.minio(MINIO_STORAGE_CLASS_STANDARD="EC:2", MINIO_COMPRESSION_ENABLE="off") as minio:
        s3 = minio.s3()
        s3.create_bucket(Bucket="data")
        for key in ("large", "empty"):
            s3.put_object(Bucket="data", Key=key, Body=OBJECTS[key])
        encrypted = {"Bucket": "data", "ServerSideEncryption": "AES256"}
        s3.put_object(**encrypted, Key="small", Body=b"small", ChecksumAlgorithm="CRC32")
        s3.copy_object(**encrypted, Key="encrypted-copy", CopySource="data/small")
        s3.copy_object(Bucket="data", Key="plain-copy", CopySource="data/small")
    return volume


@pytest.fixture
def volume(original: Volume, tmp_path: Path) -> Volume:
    return replace(original, directory=shutil.copytree(original.directory, tmp_path / "copy"))


def objects_of(volume: Volume) -> dict[str, bytes | str]:
    """Return the content of each key in the bucket `data`, or the reason why it is lost."""
    opened, found = volume.open(), {}
    for each in opened.scan("data"):
        if not isinstance(each, Finding):
            found[each.place.key] = opened.reader(each).whole()[1]
        elif each.is_loss:
            found[each.key] = each.detail
    return found


def test_copies_are_read_although_they_have_their_sources_encrypted_checksum(volume: Volume) -> None:
    assert objects_of(volume) == OBJECTS


def test_shards_keep_their_order_after_a_copy_that_changes_only_metadata(volume: Volume) -> None:
    with volume.minio(MINIO_COMPRESSION_ENABLE="off") as minio:
        for key in ("large", "plain-copy"):
            minio.s3().copy_object(Bucket="data", Key=key, CopySource=f"data/{key}", MetadataDirective="REPLACE")
    wipe_drive(volume.paths[1])
    assert objects_of(volume) == OBJECTS


def test_drives_may_name_different_data_directories(volume: Volume) -> None:
    renamed = uuid.UUID(int=7)
    for drive in volume.paths[4:]:
        [part] = drive.glob("data/large/*/part.1")
        part.parent.rename(drive / "data" / "large" / str(renamed))
        edit_metadata(drive / "data" / "large", lambda fields, _: fields.update(DDir=renamed.bytes))
    assert objects_of(volume) == OBJECTS
    with volume.minio() as minio:
        assert content(minio.s3(), "data", "large") == LARGE


def test_drives_may_differ_in_the_time_of_a_write_but_not_in_its_content(volume: Volume) -> None:
    for drive in volume.paths[4:]:
        edit_metadata(drive / "data" / "large", lambda fields, _: fields.update(MTime=fields["MTime"] + 1))
    assert objects_of(volume) == OBJECTS
    for drive in volume.paths[4:]:
        edit_metadata(drive / "data" / "large", lambda fields, _: fields["MetaUsr"].update(etag="0" * 32))
    assert "needs the same metadata on 6 drives and has it on 4" in objects_of(volume)["large"]


def test_empty_and_tiered_objects_need_fewer_drives(volume: Volume) -> None:
    tiered = {"x-minio-internal-transition-status": b"complete"}
    for drive in volume.paths:
        edit_metadata(drive / "data" / "large", lambda fields, _: fields.update(MetaSys=tiered))
    for key, count in (("empty", 4), ("large", 3), ("small", 3)):
        for drive in volume.paths[:count]:
            shutil.rmtree(drive / "data" / key)
    listed = {each.place.key for each in volume.open().scan("data") if not isinstance(each, Finding)}
    assert listed == OBJECTS.keys() - {"small"}


def test_inline_data_is_found_under_the_name_of_the_data_directory(volume: Volume) -> None:
    def rename(fields: dict[str, Any], shards: dict[str, bytes]) -> None:
        shards[str(uuid.UUID(bytes=fields["DDir"]))] = shards.pop("null")

    for drive in volume.paths:
        edit_metadata(drive / "data" / "small", rename)
    assert objects_of(volume) == OBJECTS


def test_the_files_of_rustfs_are_named(volume: Volume) -> None:
    for drive in volume.paths:
        edit_metadata(drive / "data" / "small", lambda fields, _: ["Object", list(fields.values()), None, 0])
    assert "early RustFS" in objects_of(volume)["small"]
    (volume.paths[3] / ".rustfs.sys").mkdir()
    with pytest.raises(FatalError, match=r"RustFS has used .*d4"):
        volume.open()


def test_only_drives_that_are_still_healing_count_as_absent(volume: Volume) -> None:
    trackers = [drive / ".minio.sys" / "buckets" / ".healing.bin" for drive in volume.paths[:5]]
    for tracker in trackers:
        tracker.write_bytes(msgpack.packb({"Finished": False}))
    with pytest.raises(FatalError, match="let MinIO finish healing"):
        volume.open()
    trackers[0].write_bytes(msgpack.packb({"Finished": True}))
    assert objects_of(volume) == OBJECTS


@pytest.mark.long
def test_most_drives_may_have_been_replaced(tmp_path: Path) -> None:
    volume = Volume(tmp_path, FOUR)
    with volume.minio() as minio:
        minio.s3().create_bucket(Bucket="data")
        minio.s3().put_object(Bucket="data", Key="large", Body=LARGE)
    for drive in volume.paths[:3]:
        replace_drive(volume, drive)
    assert objects_of(volume) == {"large": LARGE}


def test_an_outdated_drive_is_outvoted_although_another_is_empty(tmp_path: Path) -> None:
    volume = Volume(tmp_path, FOUR)
    with volume.minio() as minio, admin_session(minio) as admin:
        for path in ("/data", "/gone"):
            minio.raw("PUT", path)
        for path in ("/data/changed", "/data/deleted", "/gone/a"):
            minio.raw("PUT", path, body=b"old")
        minio.s3().put_bucket_policy(Bucket="data", Policy=public_policy("data"))
        admin.user("ada", "readwrite")
        admin.user("fired", "readwrite")
    with drive_offline(volume.paths[0]), volume.minio() as minio, admin_session(minio) as admin:
        minio.raw("PUT", "/data/changed", body=b"new")
        for path, query in (("/data/deleted", ""), ("/gone/a", ""), ("/gone", ""), ("/data", "policy")):
            assert minio.raw("DELETE", path, query).status == 204
        admin.request("DELETE", "remove-user", {"accessKey": "fired"})
    assert (volume.paths[0] / "gone" / "a").exists()
    wipe_drive(volume.paths[3])

    opened = volume.open()
    assert objects_of(volume) == {"changed": b"new"}
    assert (opened.bucket_names(), opened.document("/data", "policy")) == (["data"], None)
    identities = read_identities(opened.configuration, opened.secrets)
    assert (list(identities.files["users"]), identities.unreadable) == (["ada"], {})


def test_a_decommissioned_pool_does_not_stand_in_for_an_active_one(tmp_path: Path) -> None:
    old, new = (Volume(tmp_path, (f"{name}{{1...4}}",)) for name in ("old", "new"))
    both = Volume(tmp_path, (*old.drives, *new.drives))
    with old.minio() as minio:
        minio.raw("PUT", "/data")
        minio.raw("PUT", "/data/a", body=b"moved")
    for drive in old.paths:
        shutil.copytree(drive, drive.with_name(f"saved-{drive.name}"))
    with both.minio() as minio:
        assert decommission(minio, old.arguments[0])

    assert objects_of(both) == objects_of(new) == {"a": b"moved"}
    with pytest.raises(FatalError, match="Give the directories of all pools"):
        old.open()
    with new.minio():
        pass
    assert objects_of(both) == {"a": b"moved"}
    with pytest.raises(FatalError, match="MinIO last ran without the pool of"):
        Volume(tmp_path, ("saved-old{1...4}", *new.drives)).open()
