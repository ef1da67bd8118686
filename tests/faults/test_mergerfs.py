"""What was synced on mergerfs survives a power cut, although mergerfs ignores the sync of a directory."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import pytest

from anvil_durability.durable_files import write_private
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.shards.native_publish import native_publish
from dataplane.shards.store.files import StoreDirectory, publish_batch
from dataplane.shards.store.identity import prepare_store
from tests.support.crashes.crashable_drive import CrashableDrive, why_not

HEADER = b"h" * SHARD_HEADER_BYTES


@contextmanager
def merged(drives: list[CrashableDrive], place: Path) -> Iterator[None]:
    branches = ":".join(str(drive.path) for drive in drives)
    subprocess.run(["mergerfs", "-o", "category.create=mfs,minfreespace=10M", branches, place], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


def publish_in_python(store: StoreDirectory) -> Path:
    store.create(blob := uuid4(), 0, 4).publish(HEADER, [b"data"])
    return Path(store.path_of(blob, 0))


def publish_natively(store: StoreDirectory) -> Path:
    if native_publish() is None:
        pytest.skip("publish.c is not built")
    blob = uuid4()
    assert publish_batch({0: store.create(blob, 0, 4, whole=True)}, {0: HEADER}, {0: [b"data"]}) == {}
    return Path(store.path_of(blob, 0))


def write_node_file(store: StoreDirectory) -> Path:
    write_private(store.path / "record", HEADER + b"data")
    return store.path / "record"


@pytest.mark.parametrize("write", [publish_in_python, publish_natively, write_node_file])
def test_a_file_keeps_its_name_after_a_power_cut(write: Callable[[StoreDirectory], Path], tmp_path: Path) -> None:
    if reason := why_not(tmp_path) or ("" if shutil.which("mergerfs") else "mergerfs is not installed"):
        pytest.skip(reason)
    drives, place = [CrashableDrive(tmp_path, name, "xfs") for name in ("first", "second")], tmp_path / "merged"
    place.mkdir()
    try:
        with merged(drives, place):
            store = StoreDirectory(1, place, prepare_store(place).id)
            for drive in drives:
                drive.sync()
            file = write(store)
            for drive in drives:
                drive.cut()
            store.pin.release()
        for drive in drives:
            drive.unmount()
            drive.mount()
        with merged(drives, place):
            assert file.read_bytes() == HEADER + b"data"
    finally:
        for drive in drives:
            drive.remove()
