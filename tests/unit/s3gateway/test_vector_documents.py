"""The JSON of S3 Vectors requests is measured before it is parsed."""

from __future__ import annotations

import json
import tracemalloc

import pytest

from dataplane.errors import InvalidArgument
from s3gateway.vectors.documents import parse_document


async def reserve_nothing(_count: int) -> None:
    return None


@pytest.mark.parametrize(
    ("element", "count", "reason"),
    [(b"[[[[]]]]", 20_000, "lists and objects"), (b'"\\\\"', 600_000, "strings"), (b"1", 3_000_000, "values")],
)
async def test_too_many_elements_are_refused(element: bytes, count: int, reason: str) -> None:
    with pytest.raises(InvalidArgument, match=reason):
        await parse_document(b'{"vectors":[' + (element + b",") * count + b"1]}", reserve_nothing)


async def test_punctuation_in_strings_does_not_count() -> None:
    document = {"texts": ['[{"a": "\\"},' * 2_000] * 100}
    assert await parse_document(json.dumps(document).encode(), reserve_nothing) == document


@pytest.mark.parametrize("element", [b"0.5", b'"ab"', b'{"a":1}'])
async def test_the_reservation_covers_the_parsed_document(element: bytes) -> None:
    body, reserved = b'{"vectors":[' + (element + b",") * 40_000 + b"1]}", []

    async def reserve(count: int) -> None:
        reserved.append(count)
        tracemalloc.start()

    try:
        await parse_document(body, reserve)
        assert tracemalloc.get_traced_memory()[1] <= reserved[0]
    finally:
        tracemalloc.stop()
