"""Keys that are no names of files stay out of the target folder, and say why."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from anvil.s3.errors import CommandFailed
from anvil_cli.names import escape_unprintable, path_components, unicode_variants, validate_key
from anvil_cli.patterns import NameFilter
from anvil_cli.transfers.local_files import DownloadFolder, SkipReason, walk_files


@pytest.mark.parametrize("key", ["../x", "a/../../x", "/etc/passwd", "a//b", "./a", "a/..", "", "a\0b", "ü" * 128])
def test_refused_everywhere(key: str) -> None:
    with pytest.raises(CommandFailed, match="cannot be a file here"):
        path_components(key)


def test_two_keys_that_are_one_name_on_the_disk(tmp_path: Path) -> None:
    """As on disks of macOS and Windows."""
    destination = DownloadFolder(str(tmp_path), ignores_case=True)
    assert destination.path("Sub/Ä") == f"{tmp_path}/Sub/Ä"
    with pytest.raises(CommandFailed, match="takes its name for that of Sub/Ä"):
        destination.path("sub/a\u0308")
    assert Path(DownloadFolder(str(tmp_path)).path("sub/a\u0308")).parent.exists()


@pytest.mark.parametrize(
    "key",
    [
        "a b/ü",
        "u\u0308",
        "👩‍👩‍👧",
        "=1+1",
        "<b>",
        "...",
        "..a",
        "-rf",
        "*",
        "a:b",
        "what?",
        "a\\b",
        "nul.txt",
        "end.",
        "end ",
    ],
)
def test_kept_as_they_are(key: str) -> None:
    assert "/".join(path_components(key)) == key


def test_a_link_does_not_lead_out_of_the_folder(tmp_path: Path) -> None:
    (tmp_path / "in").mkdir()
    (tmp_path / "out").mkdir()
    (tmp_path / "in" / "link").symlink_to(tmp_path / "out")
    with pytest.raises(CommandFailed, match="link out of the target folder"):
        DownloadFolder(str(tmp_path / "in")).path("link/new/file")
    assert not list((tmp_path / "out").iterdir())


def test_a_key_that_is_file_and_folder(tmp_path: Path) -> None:
    destination = DownloadFolder(str(tmp_path))
    Path(destination.path("a")).write_text("file")
    with pytest.raises(CommandFailed, match="must be a folder, but a file has this name"):
        destination.path("a/b")


def test_names_of_files_that_are_no_keys() -> None:
    with pytest.raises(CommandFailed, match="UTF-8"):
        validate_key(os.fsdecode(b"\xff"))
    with pytest.raises(CommandFailed, match="1025 bytes"):
        validate_key("a" * 1025)


def test_composed_and_decomposed_are_found_as_one() -> None:
    assert unicode_variants("ü") == ["u\u0308"]
    assert unicode_variants("u\u0308") == ["ü"]
    assert unicode_variants("u") == []


def test_names_cannot_steer_a_terminal() -> None:
    assert escape_unprintable("a\x1b[2Jb\n\u202e👩‍👧") == "a\\x1b[2Jb\\n\\u202e👩‍👧"


def test_files_come_in_the_order_of_keys(tmp_path: Path) -> None:
    names = ["a-b", "a.txt", "a/b", "a/c/d", "a0", "ä"]
    for name in names:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    (tmp_path / "loop").symlink_to(tmp_path)
    gaps: list[tuple[str, SkipReason]] = []
    found = walk_files(str(tmp_path), NameFilter(()), lambda text, gap: gaps.append((text.split(" is ")[0], gap)))
    assert [entry.name for entry in found] == sorted(names)
    assert gaps == [(str(tmp_path / "loop"), SkipReason.LINK)]
