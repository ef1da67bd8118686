"""Messages of a download are read as protobuf reads them, and long ones without a copy."""

from __future__ import annotations

import pytest
from google.protobuf.message import DecodeError
from hypothesis import given
from hypothesis import strategies as st

from anvil.client import protocol as pb
from anvil.client.connection.download_chunks import ZERO_COPY_MIN_BYTES, decode_chunk


@pytest.mark.parametrize("size", [0, 100, ZERO_COPY_MIN_BYTES - 1, ZERO_COPY_MIN_BYTES, 1 << 20, 3 << 20])
@pytest.mark.parametrize("key", [None, "a", "k" * 1000])
def test_what_a_node_sends(key: str | None, size: int) -> None:
    sent = pb.GetObjectResponse(object=None if key is None else pb.Object(key=key), data=b"\x12" * size)
    message = sent.SerializeToString()
    piece = decode_chunk(message)
    assert (piece.rest.object, piece.data) == (sent.object, sent.data)
    assert piece.data.obj is message or size < ZERO_COPY_MIN_BYTES


DESCRIBED = pb.GetObjectResponse(object=pb.Object(key="a", size=5)).SerializeToString()
LONG = pb.GetObjectResponse(data=bytes(ZERO_COPY_MIN_BYTES)).SerializeToString()
ODD = [DESCRIBED, LONG, LONG[:-1], LONG[4:], b"\x12\x01x", b"\x18\x01", b"\x0a", b"\x12", b"\xff" * 4, b"\x80\x80\x01"]


@given(st.lists(st.sampled_from(ODD) | st.binary(max_size=6), max_size=4))
def test_anything_else_is_read_or_refused_as_by_protobuf(parts: list[bytes]) -> None:
    message = b"".join(parts)
    try:
        expected = pb.GetObjectResponse.FromString(message)
    except DecodeError:
        with pytest.raises(DecodeError):
            decode_chunk(message)
    else:
        piece = decode_chunk(message)
        assert (piece.rest.object, piece.data) == (expected.object, expected.data)
