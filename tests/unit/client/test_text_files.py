"""Text files are read as editors and shells save them."""

from __future__ import annotations

import io
import random
from pathlib import Path

import pytest

from anvil.s3.text_files import MAX_BYTES, UnreadableText, decode_text, read_secret_line, read_text_file

UNICODE = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be")


@pytest.mark.parametrize("encoding", UNICODE)
def test_random_text_survives_every_encoding_and_line_ending(encoding: str) -> None:
    chance = random.Random(1)
    for _ in range(200):
        text = " ".join(["#", *chance.choices(["Größe", "5 €", "a=b", "\n", "“x”"], k=chance.randint(1, 9))])
        saved = text.replace("\n", chance.choice(["\n", "\r\n", "\r"])).encode(encoding)
        assert decode_text(saved, "file") == text


@pytest.mark.parametrize("encoding", UNICODE)
def test_a_password_is_the_first_line_of_standard_input(encoding: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO("pass Ċ ü \r\nmore".encode(encoding))))
    assert read_secret_line() == "pass Ċ ü "


@pytest.mark.parametrize(
    ("data", "secret", "reason"),
    [
        ("hunter2\nü".encode("cp1252"), True, "line 2"),
        ('hunter2\n"Resource": "docs/Зарплата/*"'.encode("cp1251"), False, r"cannot read file: .* \(line 2\)"),
        ("hunter2 Größe".encode("cp1252"), False, "save it as UTF-8"),
        ("hunter2".encode("utf-32"), False, "save it as UTF-8"),
        ("hunter2 ü\n\n".encode() + b"\xfc", False, "line 3"),
        (b"hunter2\n" + "appended".encode("utf-16-le"), False, "mixes encodings"),
        ("hunter2".encode("utf-16")[:-1], False, "save it as UTF-8"),
    ],
)
def test_doubtful_data_is_refused_without_showing_it(data: bytes, secret: bool, reason: str) -> None:
    with pytest.raises(UnreadableText, match=reason) as caught:
        decode_text(data, "file", secret=secret)
    assert "hunter" not in str(caught.value)


def test_unreadable_files_are_named(tmp_path: Path) -> None:
    with (tmp_path / "large").open("wb") as file:
        file.truncate(MAX_BYTES + 1)
    for name, reason in (("missing", "No such file"), ("", "Is a directory"), ("large", "it is larger than 16 MiB")):
        with pytest.raises(UnreadableText, match=f"{name}: {reason}"):
            read_text_file(tmp_path / name)
