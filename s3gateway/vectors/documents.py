"""Parses the JSON body of an S3 Vectors request within a known amount of memory.

A parsed element takes many times the bytes of its text, so the elements of a large body are counted first.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any, Final

from dataplane.errors import InvalidArgument

LARGE_BODY_BYTES: Final = 64 << 10
"""The body size from which JSON is measured, and parsed in a thread instead of on the event loop."""
MAX_VALUES: Final = 2_600_000
"""The limit allows for 500 vectors with 4,096 dimensions and 1,000 values of metadata each."""
MAX_STRINGS: Final = 500_000
MAX_CONTAINERS: Final = 50_000
_VALUE_BYTES, _STRING_BYTES, _CONTAINER_BYTES = 40, 100, 200
_WINDOW_BYTES: Final = 64 << 10


async def parse_document(body: bytes, reserve: Callable[[int], Awaitable[None]]) -> dict[str, Any]:
    """Return the body's object, after calling `reserve` with the bytes that it needs. Raises `InvalidArgument`."""
    if not body:
        return {}
    is_large = len(body) >= LARGE_BODY_BYTES
    await reserve(await asyncio.to_thread(_parsing_bytes, body) if is_large else len(body))
    try:
        document = await asyncio.to_thread(_load, body) if is_large else _load(body)
    except (ValueError, RecursionError) as error:
        raise InvalidArgument("body", body[:64].decode(errors="replace"), f"it is not JSON: {error}") from None
    if not isinstance(document, dict):
        raise InvalidArgument("body", body[:64].decode(errors="replace"), "it must be an object")
    return document


def _load(body: bytes) -> Any:
    # The elements were counted as UTF-8, so the parser must not detect another encoding.
    return json.loads(body.decode("utf-8-sig", "surrogatepass"))


def _parsing_bytes(body: bytes) -> int:
    """Estimate the memory of the body, its text and its elements. Raises `InvalidArgument` if there are too many."""
    unescaped = body.replace(b"\\\\", b"").replace(b'\\"', b"")
    quotes = values = containers = 0
    for start in range(0, len(unescaped), _WINDOW_BYTES):
        parts = unescaped[start : start + _WINDOW_BYTES].split(b'"')
        outside_strings = b"".join(parts[quotes % 2 :: 2])
        quotes += len(parts) - 1
        values += outside_strings.count(b",")
        containers += outside_strings.count(b"[") + outside_strings.count(b"{")
    strings = quotes // 2
    for count, limit, name in (
        (containers, MAX_CONTAINERS, "lists and objects"),
        (strings, MAX_STRINGS, "strings"),
        (values, MAX_VALUES, "values"),
    ):
        if count > limit:
            raise InvalidArgument("body", f"{count:,} {name}", f"it may have {limit:,}; send fewer vectors at a time")
    text_bytes = len(body) * (1 if body.isascii() else 4)
    return len(body) + text_bytes + values * _VALUE_BYTES + strings * _STRING_BYTES + containers * _CONTAINER_BYTES
