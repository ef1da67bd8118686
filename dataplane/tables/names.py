"""Validates the names of namespaces and tables, and the locations that clients supply."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from dataplane.tables.errors import bad_request

DEFAULT_PREFIX: Final = "tables/"
"""The folder that holds every table without an explicit location."""
MAX_NAME_BYTES: Final = 255
MAX_PREFIX_BYTES: Final = 700
"""The longest prefix of a table. It leaves room in a key for partitions and file names."""

_SCHEMES: Final = ("s3", "s3a")
_SPECIAL_CHARACTERS: Final = re.compile(r"[*?$%#\\]")
"""Characters that have a meaning in policies or URLs."""


class TableName(NamedTuple):
    namespace: str
    """The levels of the namespace, joined by dots."""
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}.{self.name}"


def check_name(name: object, kind: str) -> str:
    is_text = isinstance(name, str) and name.isprintable() and name.strip(". ") and "/" not in name
    if not is_text or len(str(name).encode()) > MAX_NAME_BYTES:
        raise bad_request(
            f"{name!r:.100} is not a {kind} name. Use 1 to {MAX_NAME_BYTES} bytes of printable text without a slash."
        )
    return str(name)


def parse_namespace(levels: object) -> str:
    """Return the dotted name for a list of levels."""
    if not isinstance(levels, list) or any({".", "%"} & set(check_name(level, "namespace")) for level in levels):
        raise bad_request(f"{levels!r:.100} is not a namespace. Send a list of names without dots or percent signs.")
    return check_name(".".join(levels), "namespace")


def parent_of(namespace: str) -> str:
    return namespace.rpartition(".")[0]


def folders_of(key: str) -> list[str]:
    """Return every prefix of the key that ends with a slash."""
    return [key[: end + 1] for end, character in enumerate(key) if character == "/"]


def location_of(bucket: str, key: str) -> str:
    return f"s3://{bucket}/{key}"


def key_of(bucket: str, location: str) -> str:
    """Return the key that a location names, without a trailing slash. The location must be inside the bucket."""
    scheme, _, path = location.partition("://")
    named_bucket, _, key = path.removesuffix("/").partition("/")
    if scheme not in _SCHEMES or named_bucket != bucket or not key:
        raise bad_request(f"The location {location!r:.200} is outside the warehouse. Use one below s3://{bucket}/.")
    if not key.isprintable() or _SPECIAL_CHARACTERS.search(key) or {"", ".", ".."} & set(key.split("/")):
        raise bad_request(
            f"The location {location!r:.200} is ambiguous. Remove empty, '.' and '..' segments, control characters "
            "and the characters * ? $ % # \\."
        )
    return key


def table_prefix(bucket: str, location: str) -> str:
    """Return the key prefix for the location of a table."""
    prefix = key_of(bucket, location) + "/"
    if prefix == DEFAULT_PREFIX:
        raise bad_request(f"The location {location!r} is the parent of other tables. Choose a folder below it.")
    if len(prefix.encode()) > MAX_PREFIX_BYTES:
        raise bad_request(f"The location {location!r:.200} is too long. Use at most {MAX_PREFIX_BYTES} bytes.")
    return prefix


def require_inside(bucket: str, prefix: str, location: str, field: str) -> None:
    if not f"{key_of(bucket, location)}/".startswith(prefix):
        raise bad_request(
            f"The {field} {location!r:.200} is outside the table. Use a location below {location_of(bucket, prefix)}."
        )
