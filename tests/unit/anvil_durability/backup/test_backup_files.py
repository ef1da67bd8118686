"""Files of backups: packed and read again, listed, and changed."""

from __future__ import annotations

import gzip
import os
import tracemalloc
from pathlib import Path

import pytest

from anvil_durability.backup.manifest import read_manifest, select_manifest
from anvil_durability.backup.server_keys import key_check_values, require_keys
from anvil_durability.backup.targets import external_sort
from anvil_durability.backup.targets.base import BackupFailed, FolderTarget, write_file
from anvil_durability.backup.targets.packed_files import SEGMENT_BYTES, PackedFile, lines, read_unpacked
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from tests.support.backup_places import add_backup

KEYS = {"primary": b"k" * 32}
ENVELOPE = Envelope(KeyRing("primary", KEYS))


@pytest.fixture
def target(tmp_path: Path) -> FolderTarget:
    return FolderTarget(tmp_path)


@pytest.mark.parametrize("size", [0, 1, SEGMENT_BYTES - 1, SEGMENT_BYTES, 3 * SEGMENT_BYTES + 5])
def test_a_packed_file_round_trips_and_needs_its_key(target: FolderTarget, size: int) -> None:
    text = os.urandom(size).replace(b"\n", b"x") + b"\nend"
    packed = PackedFile(target, "a/table", ENVELOPE)
    for start in range(0, len(text), 100_000):
        packed.write(text[start : start + 100_000])
    described = packed.close()
    assert list(lines(read_unpacked(target, described, ENVELOPE))) == text.split(b"\n")
    with pytest.raises(BackupFailed, match=r"^a/table"):
        list(read_unpacked(target, described, Envelope(KeyRing("other", {"other": b"o" * 32}))))


def test_an_unencrypted_file_can_be_read_with_gzip(target: FolderTarget, tmp_path: Path) -> None:
    packed = PackedFile(target, "list.gz", None)
    packed.write(b"one\ntwo\n")
    packed.close()
    assert gzip.decompress((tmp_path / "list.gz").read_bytes()) == b"one\ntwo\n"


def test_a_truncated_file_is_reported_by_name(target: FolderTarget, tmp_path: Path) -> None:
    packed = PackedFile(target, "table", ENVELOPE)
    packed.write(os.urandom(SEGMENT_BYTES * 2))
    described = packed.close()
    (tmp_path / "table").write_bytes((tmp_path / "table").read_bytes()[:-100])
    with pytest.raises(BackupFailed, match=r"^table "):
        list(read_unpacked(target, described, ENVELOPE))


@pytest.mark.parametrize("count", [0, 1, 4, 5, 12, 13, 200])
def test_external_sort_orders_names_across_any_number_of_runs(count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(external_sort, "RUN_LENGTH", 4)
    monkeypatch.setattr(external_sort, "MERGE_FAN_IN", 3)
    odd = ["line\nend", "line", "\udcff", "\N{SNOWMAN}/"]
    names = [*odd, *(os.urandom(4).hex() for _ in range(count))][:count]
    assert list(external_sort.sort_names(names)) == sorted(names)


def test_listing_a_large_folder_uses_bounded_memory(
    target: FolderTarget, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All blobs of four hours and a half lie in one."""
    monkeypatch.setattr(external_sort, "RUN_LENGTH", 100)
    monkeypatch.setattr(external_sort, "MERGE_FAN_IN", 4)
    peaks = []
    for count in (400, 4_000):
        (tmp_path / str(count)).mkdir()
        for number in range(count):
            (tmp_path / f"{count}/{number:036}").touch()
        tracemalloc.start()
        try:
            names = enumerate(entry.name for entry in target.entries(str(count)))
            assert sum(name == f"{count}/{number:036}" for number, name in names) == count
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
    assert peaks[1] < 3 * peaks[0]


def test_a_backup_is_chosen_by_its_time(target: FolderTarget, tmp_path: Path) -> None:
    with pytest.raises(BackupFailed, match="has no backup"):
        select_manifest(target, None)
    for backup_id in ("20260101T000000Z", "20260102T000000Z", "20260102T120000Z"):
        add_backup(target, backup_id)
    assert select_manifest(target, None).id == "20260102T120000Z"
    assert select_manifest(target, "20260102").id == "20260102T120000Z"
    assert select_manifest(target, "20260102T110000Z").id == "20260102T000000Z"
    for text in ("20260102T11", "20260102T11:59:59", "2026-01-02 00:00", "2026-01-02T12:30:00.5+01:00"):
        assert select_manifest(target, text).id == "20260102T000000Z"
    for text in ("2026", "2026-01", "2026-01-02", "2026-01-02T12Z"):
        assert select_manifest(target, text).id == "20260102T120000Z"
    for text in ("yesterday", "", "2026-13", "2026-02-30", "2026010", "20260102T25"):
        with pytest.raises(BackupFailed, match="is not a time"):
            select_manifest(target, text)
    with pytest.raises(BackupFailed, match="the oldest one is 20260101T000000Z"):
        select_manifest(target, "2025")
    manifest = tmp_path / "backups/20260101T000000Z/manifest.json"
    manifest.write_text(manifest.read_text().replace('"here"', '"there"'))
    with pytest.raises(BackupFailed, match=r"manifest\.json has changed"):
        read_manifest(target, "20260101T000000Z")


def test_a_wrong_server_key_is_named_by_its_option() -> None:
    proofs = key_check_values(KEYS, "one")
    require_keys(proofs, "primary", KEYS, "one")
    require_keys(proofs, "new", {**KEYS, "new": b"n" * 32}, "one")
    with pytest.raises(BackupFailed, match="ANVIL_SECRET_ENCRYPTION_KEY has another server key 'primary'"):
        require_keys(proofs, "primary", {"primary": b"o" * 32}, "one")
    with pytest.raises(BackupFailed, match="needs the server key 'primary', which no option names"):
        require_keys(proofs, "new", {"new": b"n" * 32}, "one")


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_folder_that_vanishes_is_neither_written_nor_taken_for_empty(tmp_path: Path, is_replaced: bool) -> None:
    target = FolderTarget(tmp_path / "nas")
    write_file(target, "blobs/first", b"1")
    writer = target.create("blobs/second")
    target.root.rename(tmp_path / "detached")
    if is_replaced:
        target.root.mkdir()
    for action in (
        writer.commit,
        lambda: write_file(target, "blobs/third", b"3"),
        lambda: list(target.entries("blobs")),
        lambda: list(target.read("blobs/first")),
        lambda: target.remove("blobs/first"),
    ):
        with pytest.raises(BackupFailed, match="was unmounted, removed or replaced"):
            action()
    writer.abandon()
    assert not list(target.root.glob("*"))


def test_a_folder_that_another_thread_creates_is_not_taken_for_a_replaced_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    target = FolderTarget(tmp_path / "new")

    def find_none_and_fall_behind(_path: Path) -> None:
        monkeypatch.undo()
        write_file(target, "first", b"1")
        raise FileNotFoundError

    monkeypatch.setattr(Path, "stat", find_none_and_fall_behind)
    write_file(target, "second", b"2")
    assert b"".join(target.read("second")) == b"2"
