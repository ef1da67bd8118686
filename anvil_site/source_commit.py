"""Finds the commit that this copy of Anvil was built from.

In a checkout, `commit.txt` holds a placeholder and git is asked. `git archive` and setup.py replace the placeholder, so
that packages need no git. setup.py runs this file before Anvil is installed, so it imports only the standard library.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

COMMIT_FILE = "anvil_site/commit.txt"
UNKNOWN = "unknown"
_PLACEHOLDER_PREFIX = "$Format:"
_BRANCH_HEADER = "# branch.oid "


def source_commit(root: Path = Path(__file__).parents[1]) -> str:
    """Return the full commit hash, with the suffix `-dirty` if tracked files were changed, or `unknown`."""
    recorded = (root / COMMIT_FILE).read_text(encoding="ascii").strip()
    return _checkout_commit(root) if recorded.startswith(_PLACEHOLDER_PREFIX) else recorded


def _checkout_commit(root: Path) -> str:
    # Without --git-dir, git would report an unrelated repository that contains `root`.
    git = ["git", "--no-optional-locks", f"--git-dir={root / '.git'}", f"--work-tree={root}"]
    command = [*git, "status", "--porcelain=v2", "--branch", "--untracked-files=no"]
    try:
        lines = subprocess.run(command, capture_output=True, check=True).stdout.decode(errors="replace").splitlines()  # noqa: S603
    except OSError, subprocess.CalledProcessError:
        return UNKNOWN
    [commit] = (line.removeprefix(_BRANCH_HEADER) for line in lines if line.startswith(_BRANCH_HEADER))
    if commit == "(initial)":
        return UNKNOWN
    return commit if all(line.startswith("#") for line in lines) else f"{commit}-dirty"
