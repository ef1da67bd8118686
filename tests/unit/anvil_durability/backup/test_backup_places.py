"""Who may write to a place of backups, what is removed there, and how damage is passed on for repair."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from anvil_durability.backup.content.stored_blobs import mark_damaged, stored_blobs
from anvil_durability.backup.manifest import blob_file, complete_backups
from anvil_durability.backup.ownership import OWNER_FILE, BackupsByOwner, ForeignTargetError, claim, require_usable
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.retention import PruneResult, Retention, prune_backups
from anvil_durability.backup.targets.base import BackupTarget, FolderTarget, TargetEntry, write_file
from anvil_durability.backup.verify import verify
from tests.support.backup_places import KEY, add_backup, blob_id, flip

FIRST, SECOND, THIRD = (f"2026010{day}T000000Z" for day in (1, 2, 3))


@dataclass(frozen=True)
class Cluster:
    id: str
    region: str = "here"
    past: tuple[str, ...] = ()
    """The backups without an id that it recognizes."""

    def has_region(self, name: str) -> bool:
        return name == self.region

    def created_legacy_backup(self, target: BackupTarget, backup_id: str) -> bool:
        return backup_id in self.past


OURS, THEIRS = Cluster("ours"), Cluster("theirs")


@pytest.fixture
def target(tmp_path: Path) -> FolderTarget:
    return FolderTarget(tmp_path)


def prune(target: BackupTarget, own: list[str], count: int, every_seconds: int | None = None) -> PruneResult:
    return prune_backups(target, own, Retention(count, every_seconds), ("primary", {"primary": KEY}))


def content(target: BackupTarget) -> list[int]:
    return [int(entry.name[-12:], 16) for entry in target.entries("blobs")]


def test_a_target_is_claimed_before_its_first_backup_is_complete(target: BackupTarget) -> None:
    require_usable(target, THEIRS)
    claim(target, OURS)
    for attempt in (claim, require_usable):
        with pytest.raises(
            ForeignTargetError, match=r"belongs to the deployment 'ours'.*use a new place.*--adopt.*deletes"
        ):
            attempt(target, THEIRS)


def test_adoption_transfers_the_backups_and_locks_out_the_previous_owner(target: BackupTarget) -> None:
    claim(target, OURS)
    add_backup(target, FIRST)
    with pytest.raises(ForeignTargetError, match="backups of the region 'here'"):
        claim(target, Cluster("theirs", region="there"), adopt=True)
    claim(target, THEIRS, adopt=True)
    assert claim(target, THEIRS) == BackupsByOwner([FIRST], [])
    with pytest.raises(ForeignTargetError):
        claim(target, OURS)


def test_without_a_readable_owner_file_the_newest_backup_decides(target: BackupTarget) -> None:
    add_backup(target, FIRST)
    write_file(target, OWNER_FILE, b"{")
    with pytest.raises(ForeignTargetError, match=f"holds the backup {FIRST}"):
        claim(target, THEIRS)
    assert claim(target, OURS) == BackupsByOwner([FIRST], [])


def test_backups_without_an_id_are_extended_only_by_the_cluster_that_recognizes_them(target: BackupTarget) -> None:
    add_backup(target, FIRST, [1], by=None)
    add_backup(target, SECOND, [2], by=None)
    with pytest.raises(ForeignTargetError, match=f"holds the backup {SECOND}"):
        claim(target, OURS)
    assert claim(target, Cluster("ours", past=(SECOND,))) == BackupsByOwner([SECOND], [FIRST])
    add_backup(target, THIRD, [3])
    # The finding is recorded, so it holds after the evidence is gone.
    assert prune(target, claim(target, OURS).own, 1).removed == [SECOND]
    assert (complete_backups(target), content(target)) == ([FIRST, THIRD], [1, 3])


def test_pruning_keeps_blobs_that_a_remaining_backup_needs(target: BackupTarget, tmp_path: Path) -> None:
    for backup_id, blobs in ((FIRST, [1, 2]), (SECOND, [2, 3]), (THIRD, [3, 4])):
        add_backup(target, backup_id, blobs)
    write_file(target, "backups/20260102T120000Z/global/of_a_killed_one", b"x")
    assert prune(target, [FIRST, SECOND, THIRD], 2).removed == [FIRST]
    assert content(target) == [2, 3, 4]
    assert {folder.name for folder in (tmp_path / "backups").iterdir()} == {SECOND, THIRD}


def test_pruning_keeps_unrelated_files(target: BackupTarget, tmp_path: Path) -> None:
    add_backup(target, FIRST)
    others = ["backups/dpkg.status.0", f"backups/staging/backups/{FIRST}/manifest.json", "blobs/sha256/abc"]
    for name in others:
        write_file(target, name, b"x")
    prune(target, [FIRST], 1)
    assert [name for name in others if not (tmp_path / name).exists()] == []


def test_a_store_that_does_not_sort_its_listings_loses_no_content(target: BackupTarget, tmp_path: Path) -> None:
    class Unsorted(FolderTarget):
        def entries(self, folder: str) -> Iterator[TargetEntry]:
            return reversed(list(super().entries(folder)))

    add_backup(target, FIRST, [1])
    add_backup(target, SECOND, [1, 2, 3])
    pruned = prune(Unsorted(tmp_path), [FIRST, SECOND], 1)
    assert "out of order" in (pruned.problem or "")
    assert content(target) == [1, 2, 3]


def test_pruning_keeps_the_last_complete_backup(target: BackupTarget) -> None:
    add_backup(target, FIRST, [1])
    for backup_id in (SECOND, THIRD):
        add_backup(target, backup_id, [2], unreadable=[2])
    assert prune(target, [FIRST, SECOND, THIRD], 1).removed == [SECOND]
    assert content(target) == [1]


def test_pruning_keeps_the_last_good_copy_of_an_object_that_has_moved(target: BackupTarget) -> None:
    fourth = "20270101T000000Z"
    add_backup(target, FIRST, [1])
    add_backup(target, SECOND, [1, 2, 3], unreadable=[3])
    add_backup(target, THIRD, [1, 12, 3], unreadable=[12, 3])
    add_backup(target, fourth, [1, 12, 3], unreadable=[12, 3])
    assert prune(target, [FIRST, SECOND, THIRD, fourth], 1) == PruneResult([THIRD], [FIRST, SECOND])
    assert content(target) == [1, 2]


def test_a_backup_with_a_damaged_file_does_not_count_as_complete(target: BackupTarget) -> None:
    add_backup(target, FIRST, [1])
    add_backup(target, SECOND, [11])
    mark_damaged(target, blob_id(11))
    assert prune(target, [FIRST, SECOND], 1) == PruneResult([], [FIRST])


def test_a_backup_under_a_wrong_key_displaces_no_good_one(target: BackupTarget) -> None:
    add_backup(target, FIRST, [1])
    add_backup(target, SECOND, [1], key=b"x" * 32)
    add_backup(target, THIRD, [1])
    assert prune(target, [FIRST, SECOND, THIRD], 2).removed == []
    assert prune(target, [FIRST, SECOND, THIRD], 1).removed == [FIRST, SECOND]


def test_repetitions_of_an_incomplete_backup_displace_only_each_other(target: BackupTarget) -> None:
    attempts = [f"20270101T0{hour}0000Z" for hour in range(4)]
    for backup_id in (FIRST, SECOND):
        add_backup(target, backup_id, [1])
    for backup_id in attempts:
        add_backup(target, backup_id, [1, 2], unreadable=[2])
    assert prune(target, [FIRST, SECOND, *attempts], 3, every_seconds=86400) == PruneResult(attempts[:-1])


@pytest.mark.parametrize("name", ["blobs.gz", "manifest.json"])
def test_no_blob_is_pruned_while_a_kept_backup_has_damaged_metadata(
    target: BackupTarget, tmp_path: Path, name: str
) -> None:
    add_backup(target, FIRST, [1, 2])
    add_backup(target, SECOND, [3])
    flip(tmp_path / "backups" / FIRST / name)
    assert f"{name} has changed" in (prune(target, [FIRST, SECOND], 2).problem or "")
    assert content(target) == [1, 2, 3]


def test_verification_marks_damaged_blobs_for_the_next_backup(target: BackupTarget, tmp_path: Path) -> None:
    manifest = add_backup(target, FIRST, [1, 2, 3, 4])
    flipped, cut, missing, _ = (tmp_path / blob_file(blob_id(number)) for number in (1, 2, 3, 4))
    flip(flipped)
    cut.write_bytes(b"")
    missing.unlink()
    flip(tmp_path / "backups" / FIRST / "deployment")
    assert len(list(verify(target, manifest, BackupProgress()))) == 4
    prune(target, [FIRST], 1)
    assert [blob.is_usable for blob in stored_blobs(target, manifest.blobs)] == [False, False, False, True]


@pytest.mark.parametrize(
    ("hidden", "own"), [(f"{THIRD}/", [FIRST, SECOND, THIRD]), (f"{SECOND}/manifest.json", [FIRST, THIRD])]
)
def test_a_backup_that_a_listing_omits_keeps_its_files(
    target: BackupTarget, tmp_path: Path, hidden: str, own: list[str]
) -> None:
    class StaleListing(FolderTarget):
        def entries(self, folder: str) -> Iterator[TargetEntry]:
            return (entry for entry in super().entries(folder) if hidden not in entry.name)

    for number, backup_id in enumerate((FIRST, SECOND, THIRD), 1):
        add_backup(target, backup_id, [number])
    problem = prune(StaleListing(tmp_path), own, len(own) - 1).problem
    assert (content(target), complete_backups(target)) == ([1, 2, 3], [FIRST, SECOND, THIRD])
    assert "does not list" in str(problem)


def test_only_the_unfinished_files_of_a_backup_are_cleaned_up(target: BackupTarget, tmp_path: Path) -> None:
    (tmp_path / "backups").mkdir()
    for name in (".unfinished.manifest.json.0123abcd", ".unfinished.thesis"):
        (tmp_path / "backups" / name).touch()
        os.utime(tmp_path / "backups" / name, (0, 0))
    assert complete_backups(target) == []
    assert os.listdir(tmp_path / "backups") == [".unfinished.thesis"]
