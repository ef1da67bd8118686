"""Serializes the results of CopyObject and UploadPartCopy."""

from __future__ import annotations

from datetime import datetime

from dataplane.contracts.checksums import Checksum
from s3gateway.http.headers import last_modified_text
from s3gateway.xml.writer import XmlWriter


def write_checksum(xml: XmlWriter, checksum: Checksum | None) -> None:
    """Write a checksum element such as `<ChecksumCRC32>`, unless the checksum is absent or still encrypted."""
    if checksum is not None and not checksum.sealed:
        xml.text(f"Checksum{checksum.algorithm.name}", checksum.value)


def copy_document(root: str, etag: str, last_modified: datetime, checksum: Checksum | None, *, typed: bool) -> bytes:
    """Serialize a `CopyObjectResult` or `CopyPartResult`. With `typed`, include the checksum type."""
    xml = XmlWriter(root)
    xml.text("LastModified", last_modified_text(last_modified))
    xml.text("ETag", f'"{etag}"')
    if checksum is not None and typed:
        xml.text("ChecksumType", checksum.type.value)
    write_checksum(xml, checksum)
    return xml.document()
