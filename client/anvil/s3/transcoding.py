"""Recognizes replies in which a store has unpacked or compressed an object on its way.

Google Cloud Storage and Cloudflare R2 unpack an object with `Content-Encoding: gzip` unless the request accepts gzip.
Requests cannot always accept it, because Cloudflare and other proxies then compress objects that are stored plain.
"""

from __future__ import annotations

from collections.abc import Iterable
from email.message import Message
from typing import Final

ACCEPT_GZIP: Final = {"accept-encoding": "gzip"}
"""This header must not be signed, because Google and Cloudflare rewrite it before the signature is checked."""
_OBJECT_PARAMETERS: Final = frozenset(("versionId", "partNumber"))


def reads_object(method: str, path: str, query: Iterable[str]) -> bool:
    """Return whether a request for `/bucket/key` asks for the content or the headers of an object."""
    return method in ("GET", "HEAD") and bool(path[1:].partition("/")[2]) and _OBJECT_PARAMETERS.issuperset(query)


def may_be_unpacked(headers: Message) -> bool:
    is_stored_packed = headers.get("x-goog-stored-content-encoding") == "gzip"
    return (is_stored_packed or _may_be_rewritten(headers)) and not _is_gzip(headers)


def may_be_compressed_in_transit(headers: Message) -> bool:
    return _is_gzip(headers) and _may_be_rewritten(headers) and headers.get("x-goog-stored-content-encoding") != "gzip"


def _is_gzip(headers: Message) -> bool:
    return "gzip" in headers.get("content-encoding", "").lower()


def _may_be_rewritten(headers: Message) -> bool:
    """A server that rewrites a body does not know its length in advance, and weakens its ETag."""
    return "content-length" not in headers or headers.get("etag", "").startswith("W/")
