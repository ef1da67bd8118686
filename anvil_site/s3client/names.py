"""Keys as names of files, and the reverse. Pure.

A key may be any text: `../x`, `/etc/passwd`, `a//b`. What is no name of a file below the target folder is refused and
stays where it is; nothing is renamed in silence, so that no two objects become one file.
"""

from __future__ import annotations

import posixpath
import unicodedata
from typing import Final

from anvil.s3.failures import CommandFailed

MOST_KEY_BYTES: Final = 1024
_MOST_NAME_BYTES: Final = 255
_JOINERS: Final = "\u200c\u200d"
"""Invisible, but parts of emoji and of words in several scripts."""


def file_steps(name: str) -> tuple[str, ...]:
    """The folders and the file that `name`, a key or its end, leads to. Raises `CommandFailed` with the reason."""
    steps = tuple(name.split("/"))
    for step in steps:
        if step in ("", ".", ".."):
            reason = f"{step!r} between slashes is no name of a file" if step else "it has a slash too many"
        elif "\0" in step:
            reason = "it has a zero byte"
        elif len(step.encode(errors="surrogatepass")) > _MOST_NAME_BYTES:
            reason = f"a name of a file has at most {_MOST_NAME_BYTES} bytes"
        else:
            continue
        raise CommandFailed(f"{shown(name)} cannot be a file here ({reason}): copy it alone, with a name for the file")
    return steps


def parents(name: str) -> list[str]:
    """Return the folders that contain `name`, outermost first: `a` and `a/b` for `a/b/c`."""
    return [name[:index] for index, character in enumerate(name) if character == "/"]


def key_of(name: str) -> str:
    """Raises `CommandFailed` where no store would have it."""
    try:
        size = len(name.encode())
    except UnicodeEncodeError as error:
        raise CommandFailed(f"{shown(name)} is not named in UTF-8, as keys must be: rename the file") from error
    if size > MOST_KEY_BYTES:
        raise CommandFailed(f"{shown(name)} would be a key of {size} bytes; at most {MOST_KEY_BYTES} are allowed")
    return name


def as_path(key: str) -> str:
    """Return the key under which a store that treats keys as paths would keep the object."""
    if "\\" not in key and "//" not in f"/{key}" and "/." not in f"/{key}":
        return key
    slashed = key.replace("\\", "/")
    path = posixpath.normpath(f"/{slashed}").lstrip("/")
    return f"{path}/" if path and slashed.endswith("/") else path


def other_spellings(key: str) -> list[str]:
    """That look the same: macOS writes ü as u and a dot mark, others as one character."""
    return [other for form in ("NFC", "NFD") if (other := unicodedata.normalize(form, key)) != key]


def folded(name: str) -> str:
    """The same for names that are one on the disks of macOS and Windows."""
    return unicodedata.normalize("NFC", unicodedata.normalize("NFC", name).casefold())


def shown(text: str) -> str:
    """On one line of a terminal, which names cannot steer."""
    if text.isprintable():
        return text
    return "".join(
        one if one.isprintable() or one in _JOINERS else one.encode("unicode_escape", "surrogatepass").decode()
        for one in text
    )
