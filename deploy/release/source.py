"""Checks that the checkout can be released, and exports its commit."""

from __future__ import annotations

import subprocess
from dataclasses import dataclass
from pathlib import Path


class ReleaseError(Exception):
    """The release cannot continue. The message says why, and what to do."""


@dataclass(frozen=True)
class Source:
    """The files of one commit, without the checkout's build products and ignored files."""

    version: str
    commit: str
    archive: Path
    directory: Path

    def check_version(self, artifact: str, output: str) -> None:
        """Check what an artifact printed for `anvil --version`."""
        expected = f"anvil {self.version} (commit {self.commit})"
        if output.strip() != expected:
            raise ReleaseError(f"{artifact} reports {output.strip()!r} instead of {expected!r}.")


def check_checkout(root: Path, version: str, tag: str | None) -> None:
    """Refuse uncommitted changes, and tags that disagree with the version. A release needs no tag."""
    if changes := _git(root, "status", "--porcelain", "--untracked-files=normal"):
        raise ReleaseError(f"The checkout has uncommitted changes. Commit or remove them:\n{changes}")
    expected, at_head = f"v{version}", _git(root, "tag", "--points-at", "HEAD", "--list", "v[0-9]*").split()
    for name in [tag, *at_head] if tag else at_head:
        if name != expected:
            raise ReleaseError(
                f"The tag {name} does not match the version {version}. Use the tag {expected}, or change "
                "`__version__` in anvil_site/__init__.py and run `make version`."
            )
    if expected in at_head:
        return
    if _git(root, "tag", "--list", expected):
        raise ReleaseError(f"The tag {expected} belongs to another commit. Check it out, or raise the version.")
    if tag:
        raise ReleaseError(f"The tag {tag} does not exist. Create or fetch it, or build without a tag.")


def head_commit(root: Path) -> str:
    return _git(root, "rev-parse", "HEAD")


def modification_times(root: Path) -> dict[str, int]:
    """Return when each tracked file was written, which also shows a change that has been undone."""
    return {name: (root / name).lstat().st_mtime_ns for name in _git(root, "ls-files", "-z").split("\0") if name}


def export(root: Path, version: str, work: Path) -> Source:
    source = Source(version, head_commit(root), work / "source.tar", work / "source")
    _git(root, "-c", "tar.umask=022", "archive", f"--output={source.archive}", source.commit)
    source.directory.mkdir()
    subprocess.run(["tar", "--extract", "--file", source.archive, "--directory", source.directory], check=True)
    return source


def _git(root: Path, *arguments: str) -> str:
    return subprocess.check_output(["git", "-C", root, *arguments], text=True).rstrip()
