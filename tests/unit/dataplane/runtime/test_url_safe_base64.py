"""A token has one alphabet on every Python version."""

from __future__ import annotations

import pytest

from dataplane.runtime.url_safe_base64 import decode_url_safe


@pytest.mark.parametrize("text", ["-_8=", "-_8"])
def test_padding_is_optional(text: str) -> None:
    assert decode_url_safe(text) == b"\xfb\xff"


@pytest.mark.parametrize("text", ["+_8=", "-/8=", "-_ 8", "-_8\n", "-_8é", "-_8\ud800"])
def test_other_characters_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"(?i)base64|ASCII"):
        decode_url_safe(text)
