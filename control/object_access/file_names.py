"""Checks the names of files and folders, and builds Content-Disposition headers (RFC 6266 and RFC 8187) for them."""

from __future__ import annotations

import re
import unicodedata
from typing import Final
from urllib.parse import quote

_ATTRIBUTE_CHARACTERS: Final = "!#$&+-.^_`|~"
"""The characters other than letters and digits that need no escaping in `filename*`."""
_NOT_PLAIN: Final = re.compile(r'[^\x20-\x7e]|["\\%;]')


def attachment(name: str) -> str:
    """Return an attachment header value with `filename*` for browsers and an ASCII `filename` for older clients."""
    letters = unicodedata.normalize("NFKD", name)
    plain = _NOT_PLAIN.sub("_", "".join(letter for letter in letters if not unicodedata.combining(letter)))
    return f"attachment; filename=\"{plain}\"; filename*=UTF-8''{quote(name, safe=_ATTRIBUTE_CHARACTERS)}"


def is_addressable(key: str) -> bool:
    """Return whether a browser can request the key. It would resolve `.` and `..` in the URL to another key."""
    return {".", ".."}.isdisjoint(key.split("/"))


def name_problem(path: str) -> str:
    """Return why a typed path, without a final slash, cannot name a new file or folder, or "" if it can."""
    if not all(name.strip() for name in path.split("/")):
        return "A name cannot be empty or consist only of spaces."
    if not is_addressable(path):
        return "“.” and “..” cannot be names, because browsers and file systems take them for other folders."
    return "A name cannot contain the character NUL." if "\0" in path else ""
