"""Parses the x-amz-tagging header, and parses and serializes `Tagging` documents."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from dataplane.contracts.tags import (
    MAX_KEY_CHARACTERS,
    MAX_OBJECT_TAGS,
    MAX_VALUE_CHARACTERS,
    RESERVED_PREFIX,
    is_valid_tag_text,
)
from s3gateway.http.errors import S3Error
from s3gateway.http.request import parse_query
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

MAX_BUCKET_TAGS: Final = 50
_MAX_HEADER_TAGS: Final = 64
"""The number of pairs above which the header is reported as malformed. At most ten tags are valid."""


def validate_tags(
    pairs: Iterable[tuple[str, str]], limit: int = MAX_OBJECT_TAGS, *, is_foreign: bool = False
) -> dict[str, str]:
    """Validate tags against S3's rules and return them as a dict. Raises `InvalidTag`.

    Foreign tags, which another store has accepted, may have the prefix `aws:` and any printable character.
    """
    tags: dict[str, str] = {}
    for key, value in pairs:
        is_reserved = not is_foreign and key.lower().startswith(RESERVED_PREFIX)
        if not key or len(key) > MAX_KEY_CHARACTERS or not is_valid_tag_text(key, is_foreign) or is_reserved:
            raise S3Error("InvalidTag", "The TagKey you have provided is invalid", fields={"TagKey": key})
        if len(value) > MAX_VALUE_CHARACTERS or not is_valid_tag_text(value, is_foreign):
            raise S3Error(
                "InvalidTag", "The TagValue you have provided is invalid", fields={"TagKey": key, "TagValue": value}
            )
        if key in tags:
            raise S3Error("InvalidTag", "Cannot provide multiple Tags with the same key", fields={"TagKey": key})
        tags[key] = value
    if len(tags) > limit:
        what = "Object" if limit == MAX_OBJECT_TAGS else "Bucket"
        raise S3Error("InvalidTag", f"{what} tags cannot be greater than {limit}")
    return tags


def parse_tag_header(value: bytes, *, is_foreign: bool = False) -> dict[str, str]:
    """Parse an x-amz-tagging header, which is encoded like a query string: `a=1&b=2`."""
    try:
        query = parse_query(value.strip(), _MAX_HEADER_TAGS)
    except S3Error:
        raise S3Error(
            "InvalidArgument",
            "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag "
            "name duplicates.",
            fields={"ArgumentName": "x-amz-tagging", "ArgumentValue": value.decode("latin-1")},
        ) from None
    return validate_tags(query.pairs, is_foreign=is_foreign)


def parse_tagging(root: Element, limit: int = MAX_OBJECT_TAGS, *, is_foreign: bool = False) -> dict[str, str]:
    """Parse a `Tagging` document. An empty one, which SDKs send for a missing TagSet, means no tags."""
    tag_set = root.child("TagSet")
    root.require_name("Tagging")
    if tag_set is None and root.children:
        raise root.malformed("needs <TagSet>")
    return {} if tag_set is None else parse_tag_set(tag_set, limit, is_foreign=is_foreign)


def parse_tag_set(tag_set: Element, limit: int, *, is_foreign: bool = False) -> dict[str, str]:
    """Parse and validate the `Tag` children of an element."""
    pairs = []
    for tag in tag_set.children:
        key, value = tag.raw_text_of("Key"), tag.raw_text_of("Value")
        tag.require_name("Tag")
        if key is None or value is None:
            raise tag.malformed("needs <Key> and <Value>")
        pairs.append((key, value))
    return validate_tags(pairs, limit, is_foreign=is_foreign)


def tagging_document(tags: Mapping[str, str]) -> bytes:
    xml = XmlWriter("Tagging")
    write_tags(xml, "TagSet", tags)
    return xml.document()


def write_tags(xml: XmlWriter, element: str, tags: Mapping[str, str]) -> None:
    xml.open(element)
    for key, value in sorted(tags.items()):
        xml.open("Tag")
        xml.text("Key", key)
        xml.text("Value", value)
        xml.close("Tag")
    xml.close(element)
