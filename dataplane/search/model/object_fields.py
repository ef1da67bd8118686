"""Resolves the field names of a filter to an object's values, independent of any index definition.

key size modified etag content_type storage_class     a built-in field
tag:NAME  x-amz-meta-NAME                             a tag, or an entry of the user metadata
any other name                                        the tag if it exists, otherwise the metadata entry
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from dataplane.contracts.objects import LINK_METADATA, ObjectVersion
from dataplane.contracts.seals import SealKind

BUILTIN_FIELDS: Final = frozenset(("key", "size", "modified", "etag", "content_type", "storage_class"))
TAG: Final = "tag:"
ANY_TAG: Final = "tag:*"
"""The field with which `$like` tests the names and values of all tags."""
METADATA: Final = "x-amz-meta-"
DEFAULT_CONTENT_TYPE: Final = "binary/octet-stream"
"""The content type that S3 reports for an object without one."""


def reveals_tags(names: Iterable[str]) -> bool:
    """Return whether a search on these fields can reveal tags, which requires a separate permission."""
    return any(name not in BUILTIN_FIELDS and not name.lower().startswith(METADATA) for name in names)


def field_value(version: ObjectVersion, name: str) -> str | None:
    match name:
        case "key":
            return version.key
        case "size":
            return str(version.size)
        case "modified":
            return version.last_modified.isoformat()
        case "etag":
            return version.etag
        case "content_type":
            return version.headers.content_type or DEFAULT_CONTENT_TYPE
        case "storage_class":
            return version.storage_class
    if name.startswith(TAG):
        return version.tags.get(name.removeprefix(TAG))
    metadata = _visible_metadata(version).get(name.lower().removeprefix(METADATA))
    return metadata if name.lower().startswith(METADATA) else version.tags.get(name, metadata)


def hit_document(version: ObjectVersion, *, with_tags: bool) -> dict[str, Any]:
    """Return an object as a search hit."""
    found: dict[str, Any] = {
        "key": version.key,
        "size": version.size,
        "modified": version.last_modified.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
        "etag": version.etag,
        "content_type": version.headers.content_type or DEFAULT_CONTENT_TYPE,
        "storage_class": version.storage_class,
    }
    if metadata := _visible_metadata(version):
        found["metadata"] = dict(metadata)
    if version.tags and with_tags:
        found["tags"] = dict(version.tags)
    return found


def _visible_metadata(version: ObjectVersion) -> Mapping[str, str]:
    """Return the metadata that the permission to get this key reveals.

    That of an SSE-C object requires the customer's key, and a link's target requires permission to read the target.
    """
    if version.seal is not None and version.seal.kind is SealKind.CUSTOMER:
        return {}
    if version.size:
        return version.user_metadata
    return {name: value for name, value in version.user_metadata.items() if name != LINK_METADATA}
