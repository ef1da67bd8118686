"""The languages by which an index can stem words.

They are the Snowball dictionaries that every supported version of PostgreSQL has.
"""

from __future__ import annotations

from typing import Final

from dataplane.errors import InvalidArgument

NO_LANGUAGE: Final = "none"
"""The language setting that disables stemming."""
DEFAULT_LANGUAGE: Final = "english"
LANGUAGES: Final = (
    NO_LANGUAGE, "arabic", "armenian", "basque", "catalan", "danish", "dutch", "english", "finnish", "french", "german",
    "greek", "hindi", "hungarian", "indonesian", "irish", "italian", "lithuanian", "nepali", "norwegian", "portuguese",
    "romanian", "russian", "serbian", "spanish", "swedish", "tamil", "turkish", "yiddish",
)  # fmt: skip
_NOT_LATIN: Final = frozenset(("arabic", "armenian", "greek", "hindi", "nepali", "russian", "tamil", "yiddish"))


def parse_language(given: object) -> str:
    """Return the name of a language, which may be given in any letter case. Raises `InvalidArgument`."""
    if not isinstance(given, str) or given.lower() not in LANGUAGES:
        raise InvalidArgument("language", str(given)[:64], f"it must be one of {', '.join(LANGUAGES)}")
    return given.lower()


def dictionary_for(language: str, word: str) -> str:
    """Return the PostgreSQL dictionary that stems the word. ASCII words in a non-Latin language count as English."""
    return f"pg_catalog.{'english' if language in _NOT_LATIN and word.isascii() else language}_stem"
