"""Parses index definitions, which select the objects that a bucket's index covers and its sortable fields."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.search.model.field_values import BUILTIN_FIELD_KINDS, MAX_FIELDS, FieldKind
from dataplane.search.model.filters import MAX_NAME, is_storable
from dataplane.search.model.languages import DEFAULT_LANGUAGE, parse_language
from dataplane.search.model.object_fields import BUILTIN_FIELDS

_MAX_CHARACTERS: Final = 1_024
_MEMBERS: Final = ("prefix", "suffix", "fields", "fields_only", "language")


@dataclass(frozen=True, slots=True)
class IndexDefinition:
    """The definition of an index. It covers the text of the objects whose keys match `prefix` and `suffix`."""

    prefix: str = ""
    suffix: str = ""
    fields: Mapping[str, FieldKind] = field(default_factory=dict)
    """The sortable fields and their types, in the order in which the index stores them."""
    fields_only: bool = False
    """Whether only fields are indexed. Object contents are then neither read nor searchable."""
    language: str = DEFAULT_LANGUAGE
    """The language by which words are stemmed."""

    def holds(self, key: str) -> bool:
        return key.startswith(self.prefix) and key.endswith(self.suffix)

    def reads(self, key: str) -> bool:
        """Return whether the text of the object with this key is indexed."""
        return not self.fields_only and self.holds(key)

    def document(self) -> dict[str, Any]:
        document = {"prefix": self.prefix, "suffix": self.suffix, "fields": dict(self.fields)}
        return {**document, "fields_only": True} if self.fields_only else {**document, "language": self.language}


def parse_definition(document: object) -> IndexDefinition:
    """Build an index definition from decoded JSON. Raises `InvalidArgument` if it is invalid."""
    if not isinstance(document, dict):
        raise InvalidArgument("body", str(document)[:64], 'it must be a JSON object, as {"prefix": "reports/"}')
    for name, value in document.items():
        if name not in _MEMBERS:
            raise InvalidArgument("body", str(name)[:64], f"an index has {', '.join(_MEMBERS)}")
        if name in ("prefix", "suffix") and (
            not isinstance(value, str) or "\0" in value or len(value) > _MAX_CHARACTERS
        ):
            raise InvalidArgument(name, str(value)[:64], f"it must be a text of at most {_MAX_CHARACTERS} characters")
    fields = _fields(document.get("fields", {}))
    fields_only = document.get("fields_only", False)
    if not isinstance(fields_only, bool) or (fields_only and not fields):
        raise InvalidArgument("fields_only", str(fields_only)[:64], "it is false, or true for an index that has fields")
    language = parse_language(document.get("language", DEFAULT_LANGUAGE))
    return IndexDefinition(document.get("prefix", ""), document.get("suffix", ""), fields, fields_only, language)


def _fields(given: object) -> dict[str, FieldKind]:
    if not isinstance(given, dict) or len(given) > MAX_FIELDS:
        raise InvalidArgument("fields", str(given)[:64], f'it must be up to {MAX_FIELDS} fields, as {{"team": "text"}}')
    fields: dict[str, FieldKind] = {}
    for name, kind in given.items():
        if (
            not name
            or len(name) > MAX_NAME
            or not is_storable(name)
            or (name in BUILTIN_FIELDS and name not in BUILTIN_FIELD_KINDS)
        ):
            reason = f"a field is a tag, metadata, {' or '.join(BUILTIN_FIELD_KINDS)}"
            raise InvalidArgument("fields", name[:64], reason)
        try:
            fields[name] = BUILTIN_FIELD_KINDS.get(name) or FieldKind(kind)
        except ValueError:
            raise InvalidArgument(f"fields.{name}"[:64], str(kind)[:64], f"it is {', '.join(FieldKind)}") from None
    return fields
