"""Sizes and durations have one notation in options, commands and the console."""

from __future__ import annotations

import pytest

from dataplane.runtime.durations import parse_duration
from dataplane.runtime.sizes import parse_size

SIZES = {
    "0": 0, "65536": 65536, "7 B": 7, "10kb": 10_000, "1.1GB": 1_100_000_000, "16TB": 16 * 10**12,
    " 64 KiB ": 64 << 10, "10Mi": 10 << 20, "10m": 10 << 20, "1.5GiB": 3 << 29, "0.0001K": 1,
    "9007199254740993": 2**53 + 1,
}  # fmt: skip


@pytest.mark.parametrize("text", SIZES)
def test_sizes(text: str) -> None:
    assert parse_size(text) == SIZES[text]


@pytest.mark.parametrize("text", ["", "GiB", "-1", "1.500", "1.5B", "1,5GB", "1e3", "1XB", "1iB", "9" * 5000])
def test_other_text_is_not_a_size(text: str) -> None:
    with pytest.raises(ValueError, match="is not a size"):
        parse_size(text)


def test_durations() -> None:
    seconds = {"90s": 90, "30m": 1800, "1h30m": 5400, "1.5d": 129600, "2w": 1209600, "250ms": 0.25, ".5h": 1800}
    assert {text: parse_duration(text) for text in seconds} == seconds


@pytest.mark.parametrize("text", ["", "30", "h", "-1h", "1M", "1y", "1h30", "9" * 400 + "s"])
def test_other_text_is_not_a_duration(text: str) -> None:
    with pytest.raises(ValueError, match="is not a duration"):
        parse_duration(text)
