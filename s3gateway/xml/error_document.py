"""Serializes `<Error>` documents, which are well-formed regardless of the request's content."""

from __future__ import annotations

import re

from s3gateway.http.errors import S3Error
from s3gateway.xml.writer import XmlWriter

_UNREPRESENTABLE = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff\ud800-\udfff]")
_REPLACEMENT = "\ufffd"


def error_document(error: S3Error, resource: str, request_id: str, host_id: str, *, of_control: bool = False) -> bytes:
    """Serialize an error as Code, Message, its own fields, Resource, RequestId and HostId.

    As on AWS, there is no namespace. With `of_control`, the error is nested in `<ErrorResponse>`, as S3 Control clients
    expect.
    """
    xml = XmlWriter("ErrorResponse" if of_control else "Error", namespace="")
    if of_control:
        xml.open("Error")
    xml.text("Code", error.code)
    xml.text("Message", _clean(error.message))
    for name, value in error.fields.items():
        xml.text(name, _clean(value))
    xml.text("Resource", _clean(resource))
    if of_control:
        xml.close("Error")
    xml.text("RequestId", request_id)
    xml.text("HostId", host_id)
    return xml.document()


def _clean(text: str) -> str:
    return _UNREPRESENTABLE.sub(_REPLACEMENT, text)
