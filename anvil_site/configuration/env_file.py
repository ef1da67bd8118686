"""Parses the files named by ENV_FILE and MINIO_CONFIG_ENV_FILE.

In ENV_FILE, an ambiguous line is rejected, because a misread secret or database name could go unnoticed.
Lines that set no Anvil option are never rejected, since other programs may share the file. They get a warning.
"""

from __future__ import annotations

import difflib
import io
import re
from collections.abc import Collection, Container, Iterable
from typing import ClassVar

from environ import Env

from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE, Handling, find_variable
from anvil_site.configuration.option_suggestions import is_environment_only, suggest_option

_LINE = re.compile(r"(?P<before>\s*(?:export\s+)?)(?P<name>[A-Za-z_0-9]+)(?P<sign>\s*[=:])(?P<value>.*)")
_MISSPELLING = 0.92
"""The similarity from which a name counts as misspelled. It allows for one wrong letter in a name of usual length."""
_COMMENT = re.compile(r"\s#|^#\s")
_QUOTED = re.compile(r"'.*'|\".*\"")
_WITHOUT_SIGN = re.compile(r"(?P<before>\s*(?:export\s+)?)(?P<name>[A-Za-z_0-9]+)(?P<sign>\s+)(?P<value>\S.*)")
_ASSIGNMENT = re.compile(r"\s*(?:export\s+)?(?:[A-Z_0-9]+|[a-z]+_proxy)\s*=")
_SHELL_LINE = re.compile(r"\s*(?:(?:set|unset|export|source|\.)\s|[a-z_0-9]+=[^=])")


def has_comment(text: str) -> bool:
    """Return whether a value appears to contain a trailing comment."""
    return _COMMENT.search(text) is not None


def parse_env_file(text: str, options: Container[str]) -> tuple[dict[str, str], list[str]]:
    """Return the values by name, and error messages for ambiguous lines that set one of `options`.

    If a name is repeated, its last value is used.
    """
    clear, problems = [], []
    lines = _content_lines(text)
    for (number, line), (_, following) in zip(lines, [*lines[1:], (0, "")], strict=False):
        if not (match := _LINE.fullmatch(line) or _WITHOUT_SIGN.fullmatch(line)):
            continue
        if not (problem := _problem(match, following)):
            clear.append(line)
        elif match["name"] in options:
            problems.append(f"{match['name']}: line {number} of ENV_FILE: {problem}")
    return _values("\n".join(clear)), problems


def parse_minio_env_file(text: str) -> tuple[dict[str, str], list[str]]:
    """Return the MINIO_* variables as MinIO reads them, and a warning for each line that may surprise.

    A value is the rest of its trimmed line without one pair of quotes. It has no escapes, comments or variables.
    """
    values, warnings = {}, []
    for number, line in enumerate(text.split("\n"), start=1):
        name, sign, value = line.strip().removeprefix("export").strip().partition("=")
        if not (match := re.match(r"MINIO_\w+", name)):
            continue
        place = f"{match[0]}: line {number} of MINIO_CONFIG_ENV_FILE"
        if not sign or name != match[0] or "\0" in value:
            warnings.append(f"{place} is ignored. Write {match[0]}=VALUE, without a space before the sign.")
        elif len(value) > 1 and value[0] == value[-1] and value[0] in "'\"":
            values[name] = value[1:-1]
        else:
            values[name] = value
            if has_comment(value):
                warnings.append(f"{place}: as in MinIO, ' #' and what follows it are part of the value.")
    return values, warnings


def misspelled_options(names: Iterable[str], options: Collection[str], given: Container[str]) -> list[str]:
    """Return an error for each name that is almost that of an option which is not `given`, and so keeps its default."""
    return [
        f"{name}: ENV_FILE has this name, but the option is {meant}. Correct or remove the line. A node that has run "
        f"with it has used the default of {meant}."
        for name in names
        if name not in options and name.removesuffix("_FILE") not in options
        for meant in difflib.get_close_matches(name.upper(), options, n=1, cutoff=_MISSPELLING)
        if meant not in given
    ]


def env_file_warnings(text: str, options: Collection[str], environ: Container[str]) -> list[str]:
    """Return a warning for each line that is ignored or may not mean what it seems to. Values are never included."""
    found = ((number, _warning(line, options, environ)) for number, line in _content_lines(text))
    return [f"Line {number} of ENV_FILE: {warning}" for number, warning in found if warning]


def _content_lines(text: str) -> list[tuple[int, str]]:
    lines = enumerate(text.splitlines(), start=1)
    return [(number, line) for number, line in lines if line.strip() and not line.lstrip().startswith(("#", ";"))]


def _warning(line: str, options: Collection[str], environ: Container[str]) -> str:
    match = _LINE.fullmatch(line)
    name, value = (match["name"], match["value"]) if match else ("", "")
    is_sign_in_switch = (row := find_variable(name)) is not None and row.handling is Handling.SIGN_IN
    if name in options or is_sign_in_switch or (name.startswith("MINIO_") and SERVER_MODE_VARIABLE in environ):
        return _value_warning(name, value)
    if name in environ and is_environment_only(name):  # The service manager has read the same file.
        return ""
    advice = suggest_option(name, options)
    if not advice and not (_ASSIGNMENT.match(line) and value.strip("=")):  # The name may be part of a wrapped secret.
        return "it sets no option and is ignored. Write NAME=VALUE, or start a comment with #."
    return f"{name} is not an option and is ignored. {advice or '`anvil config` lists the options.'}"


def _value_warning(name: str, value: str) -> str:
    """Explain a surprising value. It is still read as in earlier releases, so that no secret changes on upgrade."""
    if _has_open_quote(value):
        return f"the quote in {name} is not closed, so it is part of the value."
    if value.startswith('"') and set(re.findall(r"\\(.)", value[1:-1])) - set('rnt"\\$`'):
        return (
            f"a backslash in {name} is dropped, because the value is in double quotes. To keep the value that is in "
            "use, remove the backslash. To make it part of the value, use single quotes."
        )
    if not value.startswith("'") and re.search(r'\$\{\w+\}|^"?\$(?:\(|[A-Z_]+\b)', value):
        return f"variables in {name} are not expanded. Write the full value, or use single quotes if $ is part of it."
    return ""


def _has_open_quote(value: str) -> bool:
    return value.startswith(("'", '"')) and value[0] not in value[1:]


def _problem(match: re.Match[str], following: str) -> str:
    """Return advice on rewriting an ambiguous line, or "" if it is clear. The advice never includes the value."""
    written = match["value"]
    if match["before"] not in ("", "export ") or match["sign"] != "=":
        return f"write {match['name']}= at the start of the line, without spaces"
    if _QUOTED.fullmatch(written.strip()):
        return "remove the spaces around its quotes" if written != written.strip() else ""
    if has_comment(written):
        return "a comment needs a line of its own; if ' #' belongs to the value, put quotes around it"
    is_open = _has_open_quote(written) or not written.strip() or written.rstrip().endswith((",", "\\"))
    if is_open and following and not (_ASSIGNMENT.match(following) or _SHELL_LINE.match(following)):
        return "the value seems to continue on the next line; write all of it on one line"
    return ""


def _values(lines: str) -> dict[str, str]:
    class FileOnly(Env):  # type: ignore[misc] # untyped package
        ENVIRON: ClassVar[dict[str, str]] = {}

    FileOnly.read_env(io.StringIO(lines))
    return FileOnly.ENVIRON
