"""The streaming ZIP writer, checked by reading its output with `zipfile`."""

from __future__ import annotations

import io
import itertools
import zipfile
from datetime import UTC, datetime
from pathlib import PureWindowsPath

import pytest

from control.object_access import zip_format
from control.object_access.zip_format import EntryNames, ZipWriter

MODIFIED = datetime(2026, 3, 4, 5, 6, 8, tzinfo=UTC)


def archive_of(files: dict[str, bytes]) -> zipfile.ZipFile:
    writer, output = ZipWriter(io.BytesIO()), io.BytesIO()
    for name, content in files.items():
        output.writelines(writer.entry(name, MODIFIED, len(content), [content[:3], content[3:]]))
    output.writelines(writer.finish())
    return zipfile.ZipFile(output)


@pytest.mark.parametrize(("threshold", "version"), [(1 << 30, 20), (1000, 45)])
def test_archive_is_readable(monkeypatch: pytest.MonkeyPatch, threshold: int, version: int) -> None:
    monkeypatch.setattr(zip_format, "_ZIP64_THRESHOLD", threshold)
    files = {"empty": b"", "folder/": b"", "large": bytes(range(256)) * 999, "Grüße 🎉": b"after the large file"}
    with archive_of(files) as archive:
        assert {name: archive.read(name) for name in archive.namelist()} == files
        assert archive.getinfo("large").date_time == (2026, 3, 4, 5, 6, 8)
        assert archive.infolist()[-1].extract_version == version


@pytest.mark.slow
def test_archive_holds_more_than_65535_entries() -> None:
    with archive_of({str(number): b"x" for number in range(66_000)}) as archive:
        assert (len(archive.namelist()), archive.read("65999")) == (66_000, b"x")


def test_short_content_is_an_error() -> None:
    with pytest.raises(ValueError, match="2 bytes instead of 3"):
        list(ZipWriter(io.BytesIO()).entry("a", MODIFIED, 3, [b"ab"]))


def test_entry_names_stay_inside_the_target_and_do_not_collide() -> None:
    segments = ("", ".", "..", ".. ", "_", "a", "a.txt", "C:", "..\\b", "\n", "é" * 200, "report")
    paths = sorted("/".join(parts) for depth in (1, 2, 3) for parts in itertools.product(segments, repeat=depth))
    mapping = EntryNames(reserved="report")
    names = {PureWindowsPath(mapping.name(path)) for path in paths} | {PureWindowsPath("report")}
    assert len(names) == len(paths) + 1
    for name in names:
        assert not name.anchor
        assert all(part.strip(". ") and len(part.encode()) <= 255 for part in name.parts)
        assert names.isdisjoint(name.parents)


@pytest.mark.parametrize("path", ["a/.env", "logs/12:30.log", "100% Grüße/a..b"])
def test_ordinary_names_are_kept(path: str) -> None:
    assert EntryNames().name(path) == path
