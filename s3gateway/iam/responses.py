"""Formats results and errors as XML documents of the AWS query protocol."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from s3gateway.xml.writer import XmlWriter

NAMESPACES: Final = {
    "iam": "https://iam.amazonaws.com/doc/2010-05-08/",
    "sts": "https://sts.amazonaws.com/doc/2011-06-15/",
}


def result_document(service: str, action: str, result: Mapping[str, Any] | None, request_id: str) -> bytes:
    xml = XmlWriter(f"{action}Response", NAMESPACES[service])
    if result is not None:
        xml.open(f"{action}Result")
        for name, value in result.items():
            _write(xml, name, value)
        xml.close(f"{action}Result")
    xml.open("ResponseMetadata")
    xml.text("RequestId", request_id)
    xml.close("ResponseMetadata")
    return xml.document()


def _write(xml: XmlWriter, name: str, value: Any) -> None:
    """Write a value as XML. A list becomes `member` elements, and a tuple of pairs becomes `entry` elements."""
    match value:
        case bool():
            xml.flag(name, value)
        case str() | int():
            xml.text(name, value)
        case datetime():
            xml.text(name, value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"))
        case _:
            xml.open(name)
            if isinstance(value, Mapping):
                for key, item in value.items():
                    _write(xml, key, item)
            elif isinstance(value, tuple):
                for key, item in value:
                    _write(xml, "entry", {"key": key, "value": item})
            else:
                for item in value:
                    _write(xml, "member", item)
            xml.close(name)


def error_document(service: str, code: str, message: str, status: int, request_id: str) -> bytes:
    xml = XmlWriter("ErrorResponse", NAMESPACES[service])
    xml.open("Error")
    xml.text("Type", "Sender" if status < 500 else "Receiver")
    xml.text("Code", code)
    xml.text("Message", message)
    xml.close("Error")
    xml.text("RequestId", request_id)
    return xml.document()
