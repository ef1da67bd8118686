"""Builds Content-Disposition headers for arbitrary file names, following RFC 6266 and RFC 8187."""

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
