"""Messages with data that is not copied are those that protobuf would write."""

from __future__ import annotations

from itertools import pairwise

import pytest
from google.protobuf.message import DecodeError
from hypothesis import given
from hypothesis import strategies as st

from dataplane.native.v1.objects_pb2 import (
    GetObjectResponse,
    HeadObjectRequest,
    Object,
    PutObjectHeader,
    PutObjectRequest,
)
from dataplane.native.zero_copy import (
    ZeroCopyChunk,
    data_buffers,
    wrap_deserializer,
    wrap_serializer,
    zero_copy_message,
)

DATA = GetObjectResponse.DATA_FIELD_NUMBER


@pytest.mark.parametrize("size", [1, 127, 128, 16_383, 16_384, 1 << 20])
@pytest.mark.parametrize("described", [True, False])
def test_protobuf_reads_it(size: int, described: bool) -> None:
    rest = GetObjectResponse(object=Object(key="a", size=size)) if described else GetObjectResponse()
    message = zero_copy_message(rest.SerializeToString(), DATA, memoryview(b"x" * size))
    whole = wrap_serializer(GetObjectResponse.SerializeToString)
    assert whole is not None
    rest.data = b"x" * size
    assert whole(message) == whole(rest)
    assert GetObjectResponse.FromString(b"".join(message)) == rest


@pytest.mark.parametrize("last", [True, False])
@pytest.mark.parametrize("size", [0, 100, 16_381, 16_384, 1 << 20, 3 << 20])
def test_pieces_of_a_body_are_read_as_protobuf_does(size: int, last: bool) -> None:
    read = wrap_deserializer(PutObjectRequest.FromString)
    assert read is not None
    sent = PutObjectRequest(data=b"x" * size, last=last)
    found = read(sent.SerializeToString())
    assert (bytes(found.data), found.last, found.HasField("header")) == (sent.data, last, False)
    assert isinstance(found, ZeroCopyChunk) == (size >= 16_381)


@pytest.mark.parametrize("header", [PutObjectHeader(), PutObjectHeader(key="a" * 300, size=0)])
@pytest.mark.parametrize("last", [True, False])
def test_the_header_is_read_besides(header: PutObjectHeader, last: bool) -> None:
    read = wrap_deserializer(PutObjectRequest.FromString)
    assert read is not None
    found = read(PutObjectRequest(header=header, data=b"x" * 100_000, last=last).SerializeToString())
    assert isinstance(found, ZeroCopyChunk)
    assert (found.header, found.HasField("header")) == (header, True)
    assert (bytes(found.data), found.last) == (b"x" * 100_000, last)


@given(st.sets(st.integers(1, 40_000), min_size=1, max_size=5), st.booleans(), st.booleans())
def test_it_may_come_in_pieces(cuts: set[int], described: bool, last: bool) -> None:
    read = wrap_deserializer(PutObjectRequest.FromString)
    assert read is not None
    header = PutObjectHeader(key="a" * 300) if described else None
    sent = PutObjectRequest(header=header, data=bytes(range(256)) * 160, last=last)
    message = memoryview(sent.SerializeToString())
    found = read(tuple(message[begin:end] for begin, end in pairwise([0, *sorted(cuts), len(message)])))
    assert b"".join(data_buffers(found)) == sent.data
    assert (found.header if described else None, found.last) == (header, last)


def test_what_is_written_otherwise_is_protobufs() -> None:
    read = wrap_deserializer(PutObjectRequest.FromString)
    assert read is not None
    header = PutObjectRequest(header=PutObjectHeader(key="a" * 100_000))
    piece = PutObjectRequest(data=b"y" * 100_000).SerializeToString()
    assert read(header.SerializeToString()) == header
    assert read(piece + header.SerializeToString()) == PutObjectRequest(header=header.header, data=b"y" * 100_000)
    for end in (1, 2):
        with pytest.raises(DecodeError):
            read(header.SerializeToString() + piece[:end])
    assert read(piece + piece) == PutObjectRequest.FromString(piece)
    with pytest.raises(DecodeError):
        read(piece[:-1])
    assert wrap_deserializer(HeadObjectRequest.FromString) == HeadObjectRequest.FromString
