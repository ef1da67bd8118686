"""Tests the limits of `coder.c`. The fuzz target `coder` compares its results with those of the Python code."""

from __future__ import annotations

from typing import Any
from uuid import UUID

import pytest

from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.native_coder import native_coder
from dataplane.shards.writing import frame_encoder
from dataplane.shards.writing.frame_encoder import FrameEncoder

native = pytest.importorskip("dataplane.erasure._coder", reason="The native coder was not built.")

VALID = {
    "k": 2,
    "matrix": b"ab",
    "seeds": bytes(24),
    "key": bytes(32),
    "binding": b"",
    "chunk": 0,
    "first": 0,
    "segments": (b"x",),
}


@pytest.fixture(autouse=True)
def _libraries_are_found() -> None:
    assert native_coder() is native


@pytest.mark.parametrize(
    "change",
    [
        {"k": 0},
        {"k": 4},
        {"matrix": b"a"},
        {"seeds": bytes(25)},
        {"k": 33, "matrix": b"", "seeds": bytes(33 * 8)},
        {"key": bytes(16)},
        {"chunk": -1},
        {"chunk": 1},
        {"segments": ()},
        {"segments": (b"x", b"")},
        {"segments": (b"x",) * 17},
        {"segments": (b"x", "text")},
    ],
)
def test_invalid_arguments_for_frames_raise(change: dict[str, Any]) -> None:
    assert len(native.frames(*VALID.values(), True)) == 3
    with pytest.raises((TypeError, ValueError)):
        native.frames(*(VALID | change).values(), True)


@pytest.mark.parametrize(
    ("matrix_bytes", "sizes"), [(0, [1]), (1, []), (1, [0]), (3, [1, 1]), (2, [9, 8]), (33, [1]), (33, [1] * 33)]
)
def test_invalid_fragments_raise_and_are_released(matrix_bytes: int, sizes: list[int]) -> None:
    fragments = tuple(map(bytearray, sizes))
    with pytest.raises(ValueError, match="invalid sizes"):
        native.combine(bytes(matrix_bytes), fragments)
    for fragment in fragments:
        fragment.append(0)  # This raises while a buffer is still exported.


def test_a_coder_with_wrong_results_is_not_used(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    class Faulty:
        def frames(self, *arguments: Any) -> list[bytes]:
            return native.frames(*arguments)[::-1]

    encoder = FrameEncoder(UUID(int=5), ErasureProfile(2, 1), None)
    expected = encoder.encode(0, [b"content"], ends=True)
    monkeypatch.setattr(frame_encoder, "native_coder", Faulty)
    found = encoder.encode(0, [b"content"], ends=True)
    assert {shard: [b"".join(pieces)] for shard, pieces in found.items()} == expected
    assert "failed its self-test" in caplog.text
