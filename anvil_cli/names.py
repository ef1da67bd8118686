"""Converts between object keys and file names.

A key can be any text, such as `../x`, `/etc/passwd` or `a//b`. Keys that are not valid paths below the target folder
are rejected instead of silently renamed, so that two objects never map to the same file.
"""

from __future__ import annotations

import unicodedata
from typing import Final

from anvil.s3.errors import CommandFailed

MAX_KEY_BYTES: Final = 1024
_MAX_NAME_BYTES: Final = 255
_JOINERS: Final = "\u200c\u200d"
"""The zero-width joiner and non-joiner. They are invisible, but occur in emoji and in words of several scripts."""


def path_components(name: str) -> tuple[str, ...]:
    """Split a key or key suffix into path components. Raises `CommandFailed` if it is not a valid relative path."""
    components = tuple(name.split("/"))
    for component in components:
        if component in ("", ".", ".."):
            reason = f"{component!r} between slashes is no name of a file" if component else "it has a slash too many"
        elif "\0" in component:
            reason = "it has a zero byte"
        elif len(component.encode(errors="surrogatepass")) > _MAX_NAME_BYTES:
            reason = f"a name of a file has at most {_MAX_NAME_BYTES} bytes"
        else:
            continue
        raise CommandFailed(
            f"{escape_unprintable(name)} cannot be a file here ({reason}): copy it alone, with a name for the file"
        )
    return components


def parents(name: str) -> list[str]:
    """Return the folders that contain `name`, outermost first: `a` and `a/b` for `a/b/c`."""
    return [name[:index] for index, character in enumerate(name) if character == "/"]


def validate_key(name: str) -> str:
    """Return `name` if it is a valid object key. Raises `CommandFailed` if it is too long or not UTF-8."""
    try:
        size = len(name.encode())
    except UnicodeEncodeError as error:
        raise CommandFailed(
            f"{escape_unprintable(name)} is not named in UTF-8, as keys must be: rename the file"
        ) from error
    if size > MAX_KEY_BYTES:
        raise CommandFailed(
            f"{escape_unprintable(name)} would be a key of {size} bytes; at most {MAX_KEY_BYTES} are allowed"
        )
    return name


def unicode_variants(key: str) -> list[str]:
    """Return the other Unicode normalization forms of a key.

    They look identical: macOS writes ü as u plus a combining mark, while other systems use one character.
    """
    return [other for form in ("NFC", "NFD") if (other := unicodedata.normalize(form, key)) != key]


def fold_name(name: str) -> str:
    """Fold case and normalize Unicode, so that names that collide on macOS and Windows file systems are equal."""
    return unicodedata.normalize("NFC", unicodedata.normalize("NFC", name).casefold())


def escape_unprintable(text: str) -> str:
    """Escape unprintable characters, so that the text stays on one line and cannot control the terminal."""
    if text.isprintable():
        return text
    return "".join(
        one if one.isprintable() or one in _JOINERS else one.encode("unicode_escape", "surrogatepass").decode()
        for one in text
    )
