"""What the log says while a first start migrates."""

from __future__ import annotations

import pytest

from anvil_durability.databases import migrate


def test_migrations_of_apps_without_tables_here_are_not_counted(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(migrate, "_PROGRESS_SECONDS", 0)
    caplog.set_level("INFO")
    progress = migrate._MigrationProgress("default", [("control", "0001_first"), ("control", "0002_second")])
    for name in ("control.0001_first", "metadata.0001_other", "control.0002_second"):
        progress.write(f"  Applying {name}...")
        progress.write(" OK\n")
    assert [(line.done, line.of) for line in caplog.records] == [(0, 2), (1, 2)]  # type: ignore[attr-defined]
