"""Validates and saves an object's metadata and tags, together or not at all."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from anvil.s3.version_restore import acl_headers, storage_headers
from control.object_access import details
from control.object_access.client import BucketClient, GatewayError
from control.object_access.details import CONTROL_CHARACTER, EDITABLE_HEADERS, METADATA_PREFIX, ObjectDetails
from control.object_access.signing import object_path
from dataplane.contracts import tags as tag_rules

_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_STALE: Final = (
    "Nothing was saved, because this object was changed after you opened the page. Open it again to see the change."
)


class Pair(NamedTuple):
    """A row of the form."""

    name: str = ""
    value: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class ObjectEdit:
    """The rows of the form. Metadata or tags that the form did not offer have no rows, and stay as they are."""

    seen: str
    """The `fingerprint` of the object when the form was shown."""
    headers: Sequence[Pair]
    metadata: Sequence[Pair]
    tags: Sequence[Pair]

    @property
    def is_valid(self) -> bool:
        return not any(row.problem for row in (*self.headers, *self.metadata, *self.tags))


def fingerprint(found: ObjectDetails, tags: Mapping[str, str] | None) -> str:
    """Return a digest that changes with the object's content, version, metadata or tags."""
    headers = [found.headers.get(name) for name in ("etag", "last-modified", "x-amz-version-id", *EDITABLE_HEADERS)]
    return hashlib.sha256(json.dumps([headers, found.metadata, tags], sort_keys=True).encode()).hexdigest()


def check_edit(seen: str, headers: Sequence[Pair], metadata: Sequence[Pair], tags: Sequence[Pair]) -> ObjectEdit:
    """Return the typed rows, each with what is wrong with it."""
    return ObjectEdit(
        seen,
        _checked(headers, _metadata_problem),
        _checked([row._replace(name=row.name.lower()) for row in metadata], _metadata_problem),
        _checked(tags, _tag_problem),
    )


def save_edit(objects: BucketClient, key: str, edit: ObjectEdit, *, is_suspended: bool) -> list[str]:
    """Save what differs from the object in one request, and return which of "metadata" and "tags" that is.

    New metadata needs a copy of the object onto itself. Raises `GatewayError` and `S3ResponseError`.
    """
    found, stored_tags = details.describe(objects, key), details.tags_if_allowed(objects, key)
    if edit.seen != fingerprint(found, stored_tags):
        raise GatewayError(HTTPStatus.CONFLICT, "", _STALE)
    tags, metadata = _named(edit.tags), _named(edit.metadata)
    headers = {name: value for name, value in _named(edit.headers).items() if value}
    stored_headers = {name: value for name in EDITABLE_HEADERS if (value := found.headers.get(name))}
    has_new_tags = bool(edit.tags) and tags != stored_tags
    if not edit.metadata or (headers, metadata) == (stored_headers, found.metadata):
        if has_new_tags:
            details.set_tags(objects, key, list(tags.items()))
        return ["tags"] if has_new_tags else []
    if (target := details.link_target(objects, found)) is not None:
        raise GatewayError(HTTPStatus.CONFLICT, "", f"This is a link. Change the metadata of its target, {target}.")
    if is_suspended:
        details.require_no_hidden_loss(objects, key)
    headers |= {METADATA_PREFIX + name: value for name, value in metadata.items()}
    if has_new_tags:
        headers |= {"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": urlencode(tags, quote_via=quote)}
    source = {
        "x-amz-copy-source": object_path(objects.bucket, key),
        "x-amz-copy-source-if-match": found.headers["etag"],
        "x-amz-metadata-directive": "REPLACE",
        "if-match": found.headers["etag"],
    }
    objects.request("PUT", key, headers=headers | storage_headers(found.headers) | acl_headers(objects, key) | source)
    return ["metadata", "tags"] if has_new_tags else ["metadata"]


def _named(rows: Sequence[Pair]) -> dict[str, str]:
    return {row.name: row.value for row in rows if row.name}


def _checked(rows: Sequence[Pair], problem_of: Callable[[str, str], str]) -> list[Pair]:
    checked: list[Pair] = []
    names: set[str] = set()
    for name, value, _ in rows:
        if not name:
            problem = "This value needs a name." if value else ""
        else:
            problem = f"The name “{name}” is used twice." if name in names else problem_of(name, value)
        names.add(name)
        checked.append(Pair(name, value, problem))
    return checked


def _metadata_problem(name: str, value: str) -> str:
    if not _HEADER_NAME.fullmatch(name):
        return f"“{name}” cannot be a name. Use the letters a to z, digits, hyphens and underscores, and no spaces."
    return f"The value of “{name}” cannot contain a tab or line break." if CONTROL_CHARACTER.search(value) else ""


def _tag_problem(name: str, value: str) -> str:
    if character := next((each for each in name + value if not tag_rules.is_valid_tag_text(each)), None):
        return f"A tag cannot contain “{character}”. Use letters, digits, spaces and {' '.join(tag_rules.PUNCTUATION)}"
    if name.lower().startswith(tag_rules.RESERVED_PREFIX):
        return f"The name of a tag cannot begin with “{tag_rules.RESERVED_PREFIX}”."
    for part, text, limit in (
        ("name", name, tag_rules.MAX_KEY_CHARACTERS),
        ("value", value, tag_rules.MAX_VALUE_CHARACTERS),
    ):
        if len(text) > limit:
            return f"The {part} of a tag can have {limit} characters, and this one has {len(text)}."
    return ""
