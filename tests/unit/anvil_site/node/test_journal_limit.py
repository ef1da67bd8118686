"""The journal's default size limit follows the drive of the embedded database."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.drives.journal_limit import journal_limit_bytes

GIB = 1 << 30


@pytest.mark.parametrize(
    ("drive_gib", "environ", "limit_gib"),
    [(20, {}, 1), (1000, {}, 8), (None, {}, 8), (20, {"JOURNAL_MAX_BYTES": "8GiB"}, 8)],
)
def test_the_journal_takes_a_twentieth_of_a_small_drive_by_default(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, drive_gib: int | None, environ: dict[str, str], limit_gib: int
) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=(drive_gib or 0) * GIB))
    assert journal_limit_bytes(load_options(environ), environ, tmp_path if drive_gib else None) == limit_gib * GIB
