"""Creates store directories and simulates the loss of their drives."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from dataplane.contracts.storage import StoreRecord
from dataplane.shards.store.identity import IDENTITY_FILE, prepare_store


def make_store(root: Path, number: int) -> StoreRecord:
    path = root / f"d{number}"
    return StoreRecord(number, prepare_store(path).id, "node", str(path))


@contextmanager
def hanging(store: StoreRecord) -> Iterator[None]:
    """Make reads of the store's identity block, by putting a named pipe in its place. This needs no privileges."""
    file = Path(store.path) / IDENTITY_FILE
    kept = file.rename(file.with_name("kept"))
    os.mkfifo(file)
    writer = os.open(file, os.O_RDWR)
    try:
        yield
    finally:
        kept.replace(file)
        os.close(writer)


@contextmanager
def frozen(mount_point: Path) -> Iterator[None]:
    subprocess.run(["fsfreeze", "--freeze", str(mount_point)], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", str(mount_point)], check=True)
