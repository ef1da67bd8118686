"""The commit that `anvil --version` shows, in checkouts and in copies without git."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from anvil_site.source_commit import COMMIT_FILE, source_commit
from tests.support.git_repository import create_repository, git
from tests.support.node_process import ROOT


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    root = tmp_path / "checkout"
    (root / COMMIT_FILE).parent.mkdir(parents=True)
    for name in (COMMIT_FILE, ".gitattributes", "LICENSE"):
        shutil.copy(ROOT / name, root / name)
    create_repository(root)
    return root


def test_a_checkout_is_dirty_only_if_tracked_files_changed(checkout: Path) -> None:
    commit = git(checkout, "rev-parse", "HEAD")
    (checkout / "notes").write_text("untracked")
    assert source_commit(checkout) == commit
    (checkout / "LICENSE").write_text("changed")
    assert source_commit(checkout) == f"{commit}-dirty"


def test_an_archive_knows_its_commit_without_git(
    checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    commit = git(checkout, "rev-parse", "HEAD")
    git(checkout, "archive", "--prefix=archive/", f"--output={tmp_path}/archive.tar", "HEAD")
    subprocess.run(["tar", "--extract", "--file=archive.tar"], cwd=tmp_path, check=True)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert source_commit(tmp_path / "archive") == commit
    assert source_commit(checkout) == "unknown"


def test_a_copy_does_not_report_the_repository_that_contains_it(checkout: Path) -> None:
    shutil.copytree(checkout / "anvil_site", checkout / "vendor" / "anvil_site")
    assert source_commit(checkout / "vendor") == "unknown"
