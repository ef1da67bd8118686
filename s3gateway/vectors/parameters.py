"""Reads and validates the JSON parameters of an S3 Vectors request.

Every error is an `InvalidArgument` that names the parameter, its value and what was expected.
"""

from __future__ import annotations

import enum
import json
import math
import re
import reprlib
from collections.abc import Mapping
from typing import Any, Final, TypeVar

from dataplane.errors import InvalidArgument
from dataplane.search.model.filters import is_storable
from dataplane.search.vectors.values import NewVector

MAX_METADATA_BYTES: Final = 40 << 10
MAX_FILTERABLE_BYTES: Final = 2 << 10
MAX_METADATA_KEYS: Final = 50
MAX_KEY_CHARACTERS: Final = 1_024
_FLOAT32_MAX: Final = 3.4028234663852886e38
"""The largest finite float32."""
_NAME: Final = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
_PREVIEW_CHARACTERS: Final = 64
_PREVIEW: Final = reprlib.Repr()
_PREVIEW.maxlevel, _PREVIEW.maxlist, _PREVIEW.maxdict, _PREVIEW.maxstring = 3, 24, 12, 2 * _PREVIEW_CHARACTERS

Choice = TypeVar("Choice", bound=enum.StrEnum)


class VectorParameters:
    def __init__(self, document: Mapping[str, Any]) -> None:
        self._document = document

    def __contains__(self, name: str) -> bool:
        return self._document.get(name) is not None

    def value(self, name: str) -> Any:
        return self._document.get(name)

    def required(self, name: str) -> Any:
        value = self._document.get(name)
        if value is None:
            raise InvalidArgument(name, None, "it must be given")
        return value

    def text(self, name: str, default: str | None = None, *, longest: int = 2_048) -> str:
        value = self._document.get(name, default)
        if not isinstance(value, str) or len(value) > longest or not is_storable(value):
            raise InvalidArgument(name, abbreviate(value), f"it must be a text of up to {longest:,} characters")
        return value

    def number(self, name: str, default: int | None, *, least: int, most: int) -> int:
        value = self._document.get(name)
        value = default if value is None else value
        if type(value) is not int or not least <= value <= most:
            raise InvalidArgument(name, abbreviate(value), f"it must be a whole number from {least} to {most:,}")
        return value

    def flag(self, name: str) -> bool:
        value = self._document.get(name)
        if value is None:
            return False
        if not isinstance(value, bool):
            raise InvalidArgument(name, abbreviate(value), "it must be true or false")
        return value

    def choice(self, name: str, choices: type[Choice]) -> Choice:
        value = self._document.get(name)
        try:
            return choices(str(value))
        except ValueError:
            raise InvalidArgument(name, abbreviate(value), f"it must be one of {', '.join(choices)}") from None

    def name(self, name: str) -> str:
        """Return a parameter that must be a valid name for a bucket or an index."""
        value = self.required(name)
        if not isinstance(value, str) or _NAME.fullmatch(value) is None:
            rule = "it has 3 to 63 lower-case letters, digits, hyphens and dots, with a letter or digit at each end"
            raise InvalidArgument(name, abbreviate(value), rule)
        return value

    def keys(self, most: int) -> list[str]:
        listed = self.required("keys")
        if not isinstance(listed, list) or not 0 < len(listed) <= most:
            raise InvalidArgument("keys", abbreviate(listed), f"it must be a list of 1 to {most} keys")
        return [parse_key(value, f"keys[{number}]") for number, value in enumerate(listed)]

    def tags(self, name: str = "tags") -> dict[str, str]:
        value = self._document.get(name) or {}
        if not isinstance(value, dict) or len(value) > MAX_METADATA_KEYS:
            raise InvalidArgument(name, abbreviate(value), f"it must be an object with up to {MAX_METADATA_KEYS} tags")
        for key, text in value.items():
            if not (isinstance(text, str) and 0 < len(key) <= 128 and len(text) <= 256 and is_storable(key + text)):
                raise InvalidArgument(
                    f"{name}.{key[:128]}", abbreviate(text), "keys have up to 128 characters, values 256"
                )
        return value


def parse_key(value: object, place: str) -> str:
    if not isinstance(value, str) or not 0 < len(value) <= MAX_KEY_CHARACTERS or not is_storable(value):
        raise InvalidArgument(place, abbreviate(value), f"a key has 1 to {MAX_KEY_CHARACTERS:,} characters")
    return value


def parse_embedding(value: object, place: str, dimension: int, *, may_be_zero: bool) -> str:
    """Validate a vector of the form `{"float32": [...]}`, and return it as text for the database."""
    numbers = value.get("float32") if isinstance(value, dict) else None
    if not isinstance(numbers, list):
        raise InvalidArgument(place, abbreviate(value), 'it must be an object like {"float32": [0.1, 0.2]}')
    if len(numbers) != dimension:
        raise InvalidArgument(place, f"{len(numbers)} numbers", f"vectors of this index have {dimension}")
    if not {type(number) for number in numbers} <= {int, float}:
        raise InvalidArgument(place, abbreviate(numbers), "it must have only numbers")
    if not max(map(abs, numbers)) <= _FLOAT32_MAX or any(map(math.isnan, numbers)):
        raise InvalidArgument(place, abbreviate(numbers), "each number must fit into 32 bits (float32)")
    if not may_be_zero and not any(numbers):
        raise InvalidArgument(place, "only zeros", "by cosine nothing is near to a vector without a direction")
    return json.dumps(numbers)


def new_vector(
    value: object, place: str, dimension: int, hidden_keys: frozenset[str], *, may_be_zero: bool
) -> NewVector:
    if not isinstance(value, dict):
        raise InvalidArgument(place, abbreviate(value), "it must be an object with key and data")
    key = parse_key(value.get("key"), f"{place}.key")
    embedding = parse_embedding(value.get("data"), f"{place}.data", dimension, may_be_zero=may_be_zero)
    metadata = _metadata(value.get("metadata"), f"{place}.metadata")
    hidden = {name: metadata.pop(name) for name in hidden_keys & metadata.keys()}
    filterable = len(json.dumps(metadata, ensure_ascii=False, separators=(",", ":")).encode())
    if filterable > MAX_FILTERABLE_BYTES + 2:
        reason = f"what filters can name may have {MAX_FILTERABLE_BYTES:,} bytes; see nonFilterableMetadataKeys"
        raise InvalidArgument(f"{place}.metadata", f"{filterable:,} bytes", reason)
    return NewVector(key, embedding, metadata, hidden)


def _metadata(value: object, path: str) -> dict[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict) or len(value) > MAX_METADATA_KEYS:
        raise InvalidArgument(path, abbreviate(value), f"it must be an object with up to {MAX_METADATA_KEYS} keys")
    if (count := sum(len(given) for given in value.values() if isinstance(given, list))) > MAX_METADATA_BYTES:
        raise InvalidArgument(path, f"{count:,} values", f"it may have {MAX_METADATA_BYTES:,} bytes")
    for name, given in value.items():
        for each in given if isinstance(given, list) else [given]:
            fits = is_storable(each) if isinstance(each, str) else isinstance(each, int | float) and abs(each) < 1e300
            if not fits or not is_storable(name):
                reason = "it must be a text, a number, true or false, or a list of these"
                raise InvalidArgument(f"{path}.{name[:_PREVIEW_CHARACTERS]}", abbreviate(given), reason)
    size = len(json.dumps(value, ensure_ascii=False).encode())
    if size > MAX_METADATA_BYTES:
        raise InvalidArgument(path, f"{size:,} bytes", f"it may have {MAX_METADATA_BYTES:,}")
    return dict(value)


def abbreviate(value: object) -> str:
    text = value if isinstance(value, str) else _PREVIEW.repr(value)
    return text if len(text) <= _PREVIEW_CHARACTERS else f"{text[: _PREVIEW_CHARACTERS - 3]}..."
