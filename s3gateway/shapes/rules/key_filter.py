"""Serializes the `Filter/S3Key` element that notification and logging configurations share."""

from __future__ import annotations

from s3gateway.xml.writer import XmlWriter


def write_key_filter(xml: XmlWriter, *, prefix: str | None, suffix: str | None) -> None:
    """Write a key filter with the given prefix and suffix, or nothing if both are None."""
    given = [(name, value) for name, value in (("prefix", prefix), ("suffix", suffix)) if value is not None]
    if not given:
        return
    xml.open("Filter")
    xml.open("S3Key")
    for name, value in given:
        xml.open("FilterRule")
        xml.text("Name", name)
        xml.text("Value", value)
        xml.close("FilterRule")
    xml.close("S3Key")
    xml.close("Filter")
