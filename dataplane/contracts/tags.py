"""S3's rules for the names and values of tags."""

from __future__ import annotations

import unicodedata
from typing import Final

MAX_OBJECT_TAGS: Final = 10
MAX_KEY_CHARACTERS: Final = 128
MAX_VALUE_CHARACTERS: Final = 256
PUNCTUATION: Final = "_.:/=+-@"
RESERVED_PREFIX: Final = "aws:"


def is_valid_tag_text(text: str, is_foreign: bool = False) -> bool:
    return (is_foreign and text.isprintable()) or all(
        character.isalnum() or character in PUNCTUATION or unicodedata.category(character)[0] in "LZN"
        for character in text
    )
