"""Treats the store of a stopped node as operators, Kubernetes and copying tools do."""

from __future__ import annotations

import hashlib
import subprocess
from collections.abc import Sequence
from pathlib import Path


def replace_with_plain_copy(store: Path) -> None:
    """Replace the store with a copy that has lost its owners, modes and empty directories."""
    script = 'cp -r "$0" "$0.new"; rm -r "$0"; mv "$0.new" "$0"; chmod -R 777 "$0"; find "$0" -type d -empty -delete'
    subprocess.run(["sh", "-ec", script, store], check=True)


def delete_table_file(store: Path) -> Path:
    """Delete the file of the newest table or index that has content, and return its path."""
    files = (path for path in store.glob("postgres/data/base/*/*") if path.name.isdigit() and path.stat().st_size)
    (newest := max(files, key=lambda path: int(path.name))).unlink()
    return newest


def store_contents(directories: Sequence[Path]) -> dict[Path, str]:
    """Return all entries of the directories, with the digest of each file."""
    entries = (entry for directory in directories for entry in directory.rglob("*"))
    return {entry: hashlib.sha256(entry.read_bytes()).hexdigest() if entry.is_file() else "" for entry in entries}
