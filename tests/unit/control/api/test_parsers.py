"""JSON as programs read it from people's files."""

from __future__ import annotations

from io import BytesIO

import pytest
from rest_framework.exceptions import ParseError

from control.api.parsers import AnyEncodingJSONParser

TEXT = '{"name": "Größe"}'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le"])
def test_json_as_it_is_saved(encoding: str) -> None:
    assert AnyEncodingJSONParser().parse(BytesIO(TEXT.encode(encoding))) == {"name": "Größe"}


def test_what_is_no_text_is_a_refusal() -> None:
    with pytest.raises(ParseError):
        AnyEncodingJSONParser().parse(BytesIO(b"\xff\xfe{"))


@pytest.mark.parametrize("depth", [101, 900, 100_000])
@pytest.mark.parametrize(("opening", "closing"), [(b"[", b"]"), (b'{"a":', b"}")])
def test_deep_nesting_is_refused(opening: bytes, closing: bytes, depth: int) -> None:
    assert AnyEncodingJSONParser().parse(BytesIO(opening * 100 + b"1" + closing * 100))
    with pytest.raises(ParseError, match="100 levels"):
        AnyEncodingJSONParser().parse(BytesIO(opening * depth + b"1" + closing * depth))
