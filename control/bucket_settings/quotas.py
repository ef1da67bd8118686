"""Converts a bucket quota between the REST API's JSON and an element tree with human-readable sizes."""

from __future__ import annotations

import json
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from control.bucket_settings.elements import UnreadableDocument
from control.sizes import format_shortest_size
from dataplane.runtime.sizes import parse_size

BYTES: Final = "quota_bytes"
OBJECTS: Final = "quota_objects"


def parse_quota(text: str) -> dict[str, int | None]:
    """Parse quota JSON into its byte and object limits. Raises `UnreadableDocument` if it is invalid."""
    try:
        quota = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UnreadableDocument(str(error)) from None
    if not isinstance(quota, dict) or any(
        name not in (BYTES, OBJECTS) or not (value is None or type(value) is int) for name, value in quota.items()
    ):
        raise UnreadableDocument(f"A quota is a JSON object with {BYTES} and {OBJECTS}, each a number or null.")
    return {BYTES: quota.get(BYTES), OBJECTS: quota.get(OBJECTS)}


def read_quota(text: str) -> Element:
    """Parse quota JSON into an element tree. Raises `UnreadableDocument` if it is invalid."""
    root = Element("Quota")
    for name, value in parse_quota(text).items():
        if value is not None:
            SubElement(root, name).text = format_shortest_size(value) if name == BYTES else str(value)
    return root


def write_quota(root: Element) -> str:
    """Serialize a quota tree as JSON. Raises `UnreadableDocument` if the size or the object count is invalid."""
    size, count = root.findtext(BYTES), root.findtext(OBJECTS)
    try:
        quota = {BYTES: parse_size(size) if size else None}
    except ValueError as error:
        raise UnreadableDocument(f"Size: {size} {error}.") from None
    if count and not (count.isascii() and count.isdecimal() and len(count) < 20):
        raise UnreadableDocument(f"Objects: {count} is not a number of objects.")
    return json.dumps({**quota, OBJECTS: int(count) if count else None}, indent=2)
