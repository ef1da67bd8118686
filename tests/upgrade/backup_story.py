"""A backup that the released version made is verified, extended and restored by this one."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.integration.node.conftest import Node
from tests.support.s3_node import App
from tests.support.waiting import wait_until
from tests.upgrade.checkout import has_feature
from tests.upgrade.stories import story
from tests.upgrade.world import START_SECONDS, World

BUCKETS = ("objects", "versions", "locked")


def _etags(s3: Any) -> dict[tuple[str, str, str], str]:
    versions = {bucket: s3.list_object_versions(Bucket=bucket)["Versions"] for bucket in BUCKETS}
    return {
        (bucket, each["Key"], each["VersionId"]): each["ETag"] for bucket, found in versions.items() for each in found
    }


@story
def backups_are_verified_extended_and_restored(world: World) -> Iterator[None]:
    if not has_feature(world.node.software, "anvil backup create"):
        yield  # This release made no backups.
        return
    place = str(world.storage[0].with_name("backups"))
    old, saved = world.manage("backup_create", place), _etags(world.s3)
    yield
    assert world.manage("backup_verify", place)["blobs"] == old["blobs"] > 0
    if "UPGRADE_STORES" in os.environ:  # Only `make upgrade` has the time for a second node.
        _restore_beside_the_original(world, place, saved)
        _export(world, place, saved)
    new = world.manage("backup_create", place, "--keep", "1", "--verify")
    assert (new["removed"], new["foreign"]) == ([old["backup"]], [])
    assert new["blobs_written"] < new["blobs"]


def _restore_beside_the_original(world: World, place: str, saved: dict[tuple[str, str, str], str]) -> None:
    key = (world.storage[0] / "secrets" / "secret_encryption_key").read_text().strip()
    copy = Node(world.storage[0].with_name("restored"), {"WORKERS": "1", "ANVIL_SECRET_ENCRYPTION_KEY": key})
    try:
        copy.wait_ready(START_SECONDS)
        assert copy.command("backup_create", place, check=False).returncode == 1
        assert "anvil admin webhooks resume" in copy.command("backup_restore", place).stderr
        main = world.main
        app = App(copy.description["api_url"], main.region, main.access_key, main.secret_key)
        wait_until(lambda: app.raw("HEAD", "/objects").status == 200, "the node knows the restored buckets")
        assert _etags(app.s3()) == saved
        copy.command("verify", "--read")
        has_owner = Path(place, "owner.json").exists()  # The second release recorded no owner.
        reason = "belongs to the deployment" if has_owner else "not known to be from here"
        assert reason in copy.command("backup_create", place, "--keep", "1", check=False).stderr
    finally:
        copy.kill()


def _export(world: World, place: str, saved: dict[tuple[str, str, str], str]) -> None:
    folder, buckets = world.storage[0].with_name("exported"), [f"--bucket={name}" for name in BUCKETS]
    result = world.node.command("export", place, str(folder), *buckets, "--versions", "--metadata", check=False)
    described = (json.loads(path.read_bytes()) for path in folder.rglob("*.anvil.json"))
    found = {
        (each["bucket"], each["key"], each["version_id"]): f'"{each["etag"]}"' for each in described if "etag" in each
    }
    assert found.items() <= saved.items() and len(saved) - len(found) == result.stderr.count("SSE-C"), result.stderr
