"""Parses the file named by ENV_FILE.

An ambiguous line is rejected and reported by line number, because a misread secret or database name could go unnoticed.
Lines that set no Anvil option are never rejected, since other programs may share the file.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Container
from typing import ClassVar

_LINE = re.compile(r"(?P<before>\s*(?:export\s+)?)(?P<name>[A-Za-z_0-9]+)(?P<sign>\s*[=:])(?P<value>.*)")
_COMMENT = re.compile(r"\s#|^#\s")
_QUOTED = re.compile(r"'.*'|\".*\"")


def decode_text(data: bytes) -> str:
    """Decode UTF-8, with or without a byte-order mark, or UTF-16 as saved by Windows.

    Raise UnicodeDecodeError for invalid data.
    """
    return data.decode(json.detect_encoding(data))


def has_comment(text: str) -> bool:
    """Return whether a value appears to contain a trailing comment."""
    return _COMMENT.search(text) is not None


def parse_env_file(text: str, options: Container[str]) -> tuple[dict[str, str], list[str]]:
    """Return the values by name, and error messages for ambiguous lines that set one of `options`.

    If a name is repeated, its last value is used.
    """
    clear, problems = [], []
    for number, line in enumerate(text.splitlines(), start=1):
        if line.lstrip().startswith(("#", ";")) or not (match := _LINE.fullmatch(line)):
            continue
        if not (problem := _problem(match)):
            clear.append(line)
        elif match["name"] in options:
            problems.append(f"{match['name']}: line {number} of ENV_FILE: {problem}")
    return _values("\n".join(clear)), problems


def _problem(match: re.Match[str]) -> str:
    """Return advice on rewriting an ambiguous line, or "" if it is clear. The advice never includes the value."""
    written = match["value"]
    if match["before"] not in ("", "export ") or match["sign"] != "=":
        return f"write {match['name']}= at the start of the line, without spaces"
    if _QUOTED.fullmatch(written.strip()):
        return "remove the spaces around its quotes" if written != written.strip() else ""
    if has_comment(written):
        return "a comment needs a line of its own; if ' #' belongs to the value, put quotes around it"
    return ""


def _values(lines: str) -> dict[str, str]:
    from environ import Env  # noqa: PLC0415 - few nodes have such a file, and every command reads options

    class FileOnly(Env):  # type: ignore[misc] # untyped package
        ENVIRON: ClassVar[dict[str, str]] = {}

    FileOnly.read_env(io.StringIO(lines))
    return FileOnly.ENVIRON
