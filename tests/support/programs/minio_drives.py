"""Takes the drives of a real MinIO offline, replaces them, and edits their metadata."""

from __future__ import annotations

import io
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgpack
import xxhash

from anvil_cli.minio_volume.highway_hash import shard_digest
from tests.support.programs.minio_access import admin_session
from tests.support.programs.minio_volumes import Volume
from tests.support.s3_node import App
from tests.support.waiting import wait_until

_BACKGROUND_WORK_SECONDS = 300


@contextmanager
def drive_offline(drive: Path) -> Iterator[None]:
    """Put a file in the place of a drive, because MinIO would create and heal a missing directory."""
    moved = drive.rename(drive.with_suffix(".offline"))
    drive.touch()
    try:
        yield
    finally:
        drive.unlink()
        moved.rename(drive)


def wipe_drive(drive: Path) -> None:
    """Delete MinIO's files, and keep Anvil's."""
    for path in drive.iterdir():
        if path.is_dir() and path.name != ".anvil":
            shutil.rmtree(path)


def replace_drive(volume: Volume, drive: Path, **variables: str) -> None:
    """Wipe a drive, and run MinIO until it has healed it."""
    wipe_drive(drive)
    tracker = drive / ".minio.sys" / "buckets" / ".healing.bin"
    with volume.minio(**variables):
        wait_until(
            lambda: tracker.exists() and b"Finished\xc3" in tracker.read_bytes(),
            f"MinIO has healed {drive}",
            _BACKGROUND_WORK_SECONDS,
        )


def decommission(root: App, pool: str) -> bool:
    """Let MinIO empty a pool, and return whether it has moved everything."""
    with admin_session(root) as admin:

        def has_state(name: str) -> bool:
            return bool(admin.get("pools/status", {"pool": pool})["decommissionInfo"][name])

        admin.request("POST", "pools/decommission", {"pool": pool})
        wait_until(lambda: has_state("complete") or has_state("failed"), "the pool is empty", _BACKGROUND_WORK_SECONDS)
        return has_state("complete")


def edit_metadata(directory: Path, edit: Callable[[dict[str, Any], dict[str, bytes]], Any]) -> None:
    """Let `edit` change the fields and the inline shards of an object with one version, or return another record."""
    data = (directory / "xl.meta").read_bytes()
    metadata, _, *inline = msgpack.Unpacker(io.BytesIO(data[8:]))
    *index, packed = msgpack.Unpacker(io.BytesIO(metadata))
    record, shards = msgpack.unpackb(packed), inline[1] if inline else {}
    record = edit(record["V2Obj"], shards) or record
    metadata = b"".join(map(msgpack.packb, (*index, msgpack.packb(record))))
    values = (metadata, xxhash.xxh64_intdigest(metadata) & 0xFFFFFFFF, 1, shards)
    (directory / "xl.meta").write_bytes(data[:8] + b"".join(map(msgpack.packb, values)))


def edit_system_file(drive: Path, key: str, edit: Callable[[bytes], bytes]) -> None:
    """Change the content of a small file in `.minio.sys` on a volume of one drive."""

    def replace_content(fields: dict[str, Any], shards: dict[str, bytes]) -> None:
        content = edit(shards["null"][32:])
        shards["null"] = shard_digest(content) + content
        fields.update(Size=len(content), PartSizes=[len(content)], PartASizes=[len(content)])

    edit_metadata(drive / ".minio.sys" / key, replace_content)
