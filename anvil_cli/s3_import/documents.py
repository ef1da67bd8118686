"""Reads and writes the configuration documents of buckets and objects, and compares them across stores."""

from __future__ import annotations

import json
import re
from collections.abc import Hashable, Mapping
from http.client import HTTPResponse
from typing import Final, Protocol
from xml.etree.ElementTree import Element, SubElement, tostring

from anvil.s3.client import S3Client
from anvil.s3.errors import CommandFailed, MalformedResponse, S3ResponseError
from anvil.s3.protocol import content_md5, read_document

_NO_OBJECT: Final = ("NoSuchBucket", "NoSuchKey", "NoSuchVersion")
_NO_DOCUMENT: Final = ("NoSuchObjectLockConfiguration", "NotImplemented", "UnsupportedOperation")
"""The error codes that some stores send with status 400 for an absent or unsupported document."""
_OBJECT_DOCUMENT: Final = re.compile(rb"<[\w:]*(Tagging|Retention|LegalHold|AccessControlPolicy)\b")


class _ObjectReceivedError(Exception):
    """The store has ignored the subresource of an object, and sends its content."""


class DocumentSource(Protocol):
    def document(self, path: str, name: str, query: Mapping[str, str] | None = None) -> str | None: ...


def read_text(store: S3Client, path: str, name: str, query: Mapping[str, str] | None = None) -> str | None:
    """Return a subresource, or None if there is none or the store lacks the feature.

    Raises `CommandFailed` for all other errors, because a document that cannot be read is not an absent one.
    """
    beginning = b""

    def receive(reply: HTTPResponse) -> None:
        nonlocal beginning
        beginning = reply.read(512)
        if "/" in path[1:] and "etag" in reply.headers and not _OBJECT_DOCUMENT.search(beginning):
            raise _ObjectReceivedError

    try:
        rest = store.connection.request("GET", path, {name: "", **(query or {})}, receive=receive).body
    except _ObjectReceivedError:
        return None
    except S3ResponseError as error:
        if error.code in _NO_DOCUMENT or (error.http_status in (404, 405, 501) and error.code not in _NO_OBJECT):
            return None
        raise
    try:
        return (beginning + rest).decode("utf-8-sig").strip() or None
    except UnicodeDecodeError as error:
        raise CommandFailed(f"the document ?{name} is not UTF-8: {error}") from error


def read_xml(store: DocumentSource, path: str, name: str, query: Mapping[str, str] | None = None) -> Element | None:
    """Return a setting as XML without namespaces. Some stores send an empty document instead of a 404."""
    text = store.document(path, name, query)
    root = None if text is None else parse(text)
    if root is None or not "".join(root.itertext()).strip():
        return None
    return None if root.tag == "ListBucketResult" else root  # A store may ignore a subresource that it does not know.


def write(store: S3Client, path: str, name: str, text: str | None) -> None:
    """Put a subresource, or delete it if `text` is None."""
    query = {name: ""}
    if text is None:
        store.connection.request("DELETE", path, query)
    else:
        store.connection.request("PUT", path, query, headers=content_md5(text.encode()), body=text.encode())


def parse(text: str) -> Element:
    try:
        return read_document(text.encode())
    except MalformedResponse as error:
        raise CommandFailed(f"the store sent a document that is not valid XML: {error.reason}") from error


def element(tag: str, *children: Element, **texts: str) -> Element:
    """Build an element from child elements and from children that hold only text."""
    made = Element(tag)
    made.extend(children)
    for name, text in texts.items():
        SubElement(made, name).text = text
    return made


def xml_text(root: Element) -> str:
    return tostring(root, encoding="unicode").replace("\r", "&#13;")


def equivalent(first: str | None, second: str | None) -> bool:
    """Return whether two documents differ only in layout, empty elements and the order of differently named fields."""
    if first is None or second is None:
        return first is second
    if first.startswith("<") and second.startswith("<"):
        return canonical(parse(first)) == canonical(parse(second))
    return bool(json.loads(first) == json.loads(second))


def canonical(root: Element) -> Hashable:
    """Return a value that is equal for equivalent elements."""
    if not len(root):
        return root.text or ""
    children = [(child.tag, canonical(child)) for child in root]
    return tuple(sorted((child for child in children if child[1]), key=lambda child: child[0]))
