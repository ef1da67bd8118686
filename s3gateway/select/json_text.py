"""Builds SQL that takes JSON text apart without rounding its numbers."""

from __future__ import annotations

import re
from typing import Final

_LONG_FRACTION: Final = r"(\.[0-9]{8,}|[0-9]{9}\.[0-9]+)([\s,}\]]|$)"
_VERBATIM: Final = "E+0918273645"
"""An exponent that is appended to long fractions, and removed again from each extracted value.

DuckDB's JSON functions round fractions to a DOUBLE, but copy a number that is too large for one.
"""
_PROTECTED: Final = rf"\1{_VERBATIM}\2"


def protect(json: str) -> str:
    return f"regexp_replace({json}, '{_LONG_FRACTION}', '{_PROTECTED}', 'g')"


def protected_key(key: str) -> str:
    """Return a key as it appears in protected text, since `protect` also alters keys that contain a long fraction."""
    return re.sub(_LONG_FRACTION, _PROTECTED, f'{key}"')[:-1]


def restore(json: str) -> str:
    return f"replace({json}, '{_VERBATIM}', '')"


def spread(json: str) -> str:
    """Return a list of the elements of an array, or of any other value alone. `json` is evaluated several times."""
    return f"CASE WHEN json_type({json}) = 'ARRAY' THEN json_extract({json}, '$[*]')::VARCHAR[] ELSE [{json}] END"


def json_elements(json: str) -> str:
    """Like `spread`, for text that is not protected."""
    return f"list_transform({spread(protect(json))}, lambda item: {restore('item')})"
