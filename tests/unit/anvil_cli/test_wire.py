"""Tests the serialization of request heads."""

from __future__ import annotations

import pytest

from anvil.s3.errors import CommandFailed
from anvil.s3.wire import request_head


def test_the_head_of_a_request() -> None:
    assert (
        request_head("GET", "/b?x=1", {"host": "h", "a": "ü"})
        == "GET /b?x=1 HTTP/1.1\r\nhost: h\r\na: ü\r\n\r\n".encode()
    )


@pytest.mark.parametrize("value", ["a\r\nb: c", "a\n", "\ra"])
def test_a_header_cannot_become_two(value: str) -> None:
    with pytest.raises(CommandFailed, match=r"the header 'content-type' = '.*' has a line break"):
        request_head("PUT", "/b/k", {"host": "h", "content-type": value})
    with pytest.raises(CommandFailed, match="the header 'x-amz-security-token' has a line break"):
        request_head("PUT", "/b/k", {"x-amz-security-token": value})
