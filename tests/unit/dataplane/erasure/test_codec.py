"""The codec: what goes in comes out of any k fragments, and nothing that would abort the process gets in."""

from __future__ import annotations

import hashlib
import itertools
import random
from collections.abc import Iterator
from contextlib import nullcontext

import pytest

from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.codec import ErasureCodec, codec_for
from tests.support.native_path import python_coder

LADDER = [
    ErasureProfile(1, 1),
    ErasureProfile(1, 3),
    ErasureProfile(2, 1),
    ErasureProfile(2, 2),
    ErasureProfile(4, 2),
    ErasureProfile(6, 3),
    ErasureProfile(8, 4),
]
SIZES = [1, 2, 3, 5, 16, 1000, 65_537]


@pytest.fixture(autouse=True, params=["native", "python"])
def coder(request: pytest.FixtureRequest) -> Iterator[None]:
    with python_coder() if request.param == "python" else nullcontext():
        yield


@pytest.mark.parametrize("profile", LADDER, ids=str)
@pytest.mark.parametrize("size", SIZES)
def test_any_k_fragments_give_the_segment(profile: ErasureProfile, size: int) -> None:
    segment = random.Random(size).randbytes(size)
    codec = codec_for(profile)
    fragments = [bytes(fragment) for fragment in codec.encode(segment)]
    assert {len(fragment) for fragment in fragments} == {-(-size // profile.k)}
    for chosen in itertools.combinations(range(profile.shards), profile.k):
        assert codec.decode({i: fragments[i] for i in chosen}, size) == segment


@pytest.mark.parametrize("size", SIZES)
def test_no_parity_splits_and_joins(size: int) -> None:
    segment = random.Random(size).randbytes(size)
    for profile in (ErasureProfile(1, 0), ErasureProfile(3, 0)):
        codec = ErasureCodec(profile)
        fragments = codec.encode(segment)
        assert len(fragments) == profile.k
        assert codec.decode(dict(enumerate(fragments)), size) == segment


def test_data_fragments_are_the_segment_itself() -> None:
    """Systematic: so a read of good data shards decodes nothing."""
    segment = bytes(range(256)) * 4
    fragments = codec_for(ErasureProfile(4, 2)).encode(segment)
    assert b"".join(fragments[:4]) == segment
    assert not codec_for(ErasureProfile(4, 2)).missing_data([0, 1, 2, 3])
    assert codec_for(ErasureProfile(4, 2)).missing_data([0, 1, 2, 4])


@pytest.mark.parametrize(
    ("profile", "digest"),
    [
        (ErasureProfile(1, 1), "7cd96d9d94feb79338eb81009744fff4"),
        (ErasureProfile(2, 1), "f74d1f277f5a04022546680da1c4cbe8"),
        (ErasureProfile(4, 2), "4501827193b6e46bc18b28b8dc01c688"),
        (ErasureProfile(8, 3), "a760127d9d23d67e638c89465eeedfb9"),
    ],
    ids=str,
)
def test_fragments_match_those_that_earlier_versions_stored(profile: ErasureProfile, digest: str) -> None:
    fragments = codec_for(profile).encode(hashlib.shake_128(b"segment").digest(65_537))
    assert hashlib.sha256(b"".join(fragments)).hexdigest().startswith(digest)


def test_a_mirror_is_a_whole_copy() -> None:
    assert [bytes(f) for f in codec_for(ErasureProfile(1, 1)).encode(b"mirror")] == [b"mirror", b"mirror"]


@pytest.mark.parametrize(("k", "m"), [(1, 2), (2, 2), (4, 2), (6, 3)])
@pytest.mark.parametrize("size", [1, 1001])
def test_any_k_fragments_reconstruct_all_others(k: int, m: int, size: int) -> None:
    segment = random.Random(1).randbytes(size)
    codec = codec_for(ErasureProfile(k, m))
    fragments = codec.encode(segment)
    for chosen in itertools.combinations(range(k + m), k):
        left = {i: fragments[i] for i in chosen}
        assert codec.reconstruct(left, size, range(k + m)[::-1]) == fragments[::-1]
        assert [codec.reconstruct(left, size, [i])[0] for i in range(k + m)] == fragments


@pytest.mark.parametrize("kind", [bytearray, memoryview])
def test_other_buffers_decode_too(kind: type[bytearray] | type[memoryview]) -> None:
    """The library aborts the process on these; the wrapper makes bytes of them."""
    segment = random.Random(2).randbytes(4001)
    codec = codec_for(ErasureProfile(4, 2))
    fragments = [kind(bytes(f)) for f in codec.encode(segment)]
    assert codec.decode({i: fragments[i] for i in (0, 2, 4, 5)}, len(segment)) == segment
    assert codec.decode(dict(enumerate(fragments[:4])), len(segment)) == segment


def test_what_cannot_be_coded_is_refused() -> None:
    codec = codec_for(ErasureProfile(2, 1))
    with pytest.raises(TypeError, match="bytearray"):
        codec.encode(bytearray(b"text"))  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="empty"):
        codec.encode(b"")
    with pytest.raises(ValueError, match="needs 2 fragments"):
        codec.decode({0: b"ab"}, 4)
    with pytest.raises(ValueError, match="has 3 bytes"):
        codec.decode({0: b"abc", 1: b"abc"}, 4)
    with pytest.raises(ValueError, match="no fragment 7"):
        codec.decode({0: b"ab", 7: b"ab"}, 4)
    with pytest.raises(ValueError, match="cannot do"):
        ErasureCodec(ErasureProfile(0, 2))
    with pytest.raises(ValueError, match="cannot do"):
        ErasureCodec(ErasureProfile(20, 13))


def test_one_driver_per_profile() -> None:
    assert codec_for(ErasureProfile(4, 2)) is codec_for(ErasureProfile(4, 2))
