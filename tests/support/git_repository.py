"""Runs git in a repository that a test has created."""

from __future__ import annotations

import subprocess
from pathlib import Path

_SETTINGS = ("-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "init.defaultBranch=main")


def git(root: Path, *arguments: str) -> str:
    return subprocess.check_output(["git", "-C", str(root), *_SETTINGS, *arguments], text=True).strip()


def create_repository(root: Path) -> None:
    """Create a repository with one commit that contains the files in `root`."""
    git(root, "init", "--quiet")
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message", "Add the files")
