"""Parses and serializes `PublicAccessBlockConfiguration`."""

from __future__ import annotations

from typing import Final

from dataplane.access.rules import BLOCK_SETTINGS, PublicAccessBlock
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter

_ROOT: Final = "PublicAccessBlockConfiguration"


def parse_public_access(root: Element) -> PublicAccessBlock:
    """Parse a public access block. Omitted settings are false. Raises MalformedXML."""
    root.require_name(_ROOT)
    found: dict[str, bool] = {}
    for element in root.children:
        name, value = BLOCK_SETTINGS.get(element.name), element.text.strip().lower()
        if name is None or name in found or value not in ("true", "false"):
            raise element.malformed(f"must be true or false, occur once, and be one of {', '.join(BLOCK_SETTINGS)}")
        found[name] = value == "true"
    return PublicAccessBlock(**found)


def public_access_document(block: PublicAccessBlock) -> bytes:
    xml = XmlWriter(_ROOT)
    for element, name in BLOCK_SETTINGS.items():
        xml.flag(element, getattr(block, name))
    return xml.document()
