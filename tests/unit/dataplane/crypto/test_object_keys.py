"""Keys of single objects: opened by their holder, in their place; what they encrypt is read from anywhere."""

from __future__ import annotations

from dataclasses import replace
from uuid import uuid4

import pytest

from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.contracts.seals import SealKind
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.crypto.object_keys import ObjectCipher, ObjectKeyRing, WrongWrappingKey, customer_ring
from dataplane.errors import EncryptionKeyMissing

SERVER = ObjectKeyRing(KeyRing("one", {"one": b"o" * 32}))
MINE = customer_ring(b"m" * 32)


def test_a_seal_opens_with_both_keys_only() -> None:
    seal = SERVER.seal(SealKind.CUSTOMER, MINE, "7/key")
    stored = replace(seal, object_key=b"")
    assert SERVER.open(stored, MINE, "7/key") == seal
    with pytest.raises(WrongWrappingKey):
        SERVER.open(stored, customer_ring(b"x" * 32), "7/key")
    with pytest.raises(DecryptionError):
        ObjectKeyRing(KeyRing("one", {"one": b"x" * 32})).open(stored, MINE, "7/key")
    with pytest.raises(EncryptionKeyMissing):
        ObjectKeyRing(KeyRing("two", {"two": b"o" * 32})).open(stored, MINE, "7/key")


def test_a_seal_opens_in_its_place_and_context_only() -> None:
    seal = SERVER.seal(SealKind.KMS, MINE, "7/key", context='{"a":"b"}')
    with pytest.raises(WrongWrappingKey):
        SERVER.open(seal, MINE, "7/other")
    with pytest.raises(WrongWrappingKey):
        SERVER.open(replace(seal, context='{"a":"c"}'), MINE, "7/key")


def test_damage_is_not_taken_for_a_wrong_key() -> None:
    seal = SERVER.seal(SealKind.CUSTOMER, MINE, "7/key")
    with pytest.raises(DecryptionError):
        SERVER.open(replace(seal, wrapped_key=seal.wrapped_key[:-1] + bytes([seal.wrapped_key[-1] ^ 1])), MINE, "7/key")


def test_another_holder_can_be_given_the_same_key() -> None:
    first = SERVER.seal(SealKind.CUSTOMER, MINE, "7/key")
    other = customer_ring(b"x" * 32)
    second = SERVER.seal(SealKind.CUSTOMER, other, "8/copy", key=first.object_key)
    assert SERVER.open(replace(second, object_key=b""), other, "8/copy").object_key == first.object_key


@pytest.mark.parametrize("offset", [0, 1, 15, 16, 17, 4095, 5000])
def test_bytes_can_be_read_from_anywhere(offset: int) -> None:
    key, blob_id, plain = ObjectCipher(b"k" * 32), uuid4(), bytes(range(256)) * 32
    encrypt = key.transform(blob_id)
    stored = encrypt(plain[:1000]) + encrypt(plain[1000:])
    assert len(stored) == len(plain)
    assert plain[:16] not in stored
    assert key.transform(blob_id, offset)(memoryview(stored)[offset:]) == plain[offset:]
    for other in (uuid4(), None):
        assert key.transform(other)(plain) != stored, "two blobs never meet the same stream"


def test_etags_tell_no_stranger_anything() -> None:
    md5 = "5d41402abc4b2a76b9719d911017c592"
    etag = ObjectCipher(b"k" * 32).etag(md5)
    assert len(etag) == 64, "nobody takes it for an MD5"
    assert etag == ObjectCipher(b"k" * 32).etag(md5) != ObjectCipher(b"x" * 32).etag(md5)


def test_checksums_are_hidden() -> None:
    key, crc = ObjectCipher(b"k" * 32), Checksum(ChecksumAlgorithm.CRC32, "NSRBwg==")
    hidden = key.hide(crc)
    assert hidden is not None
    assert hidden.sealed
    assert crc.value not in hidden.value
    assert key.show(hidden) == crc
    assert key.hide(hidden) is hidden
    assert key.show(key.hide(None)) is None


def test_no_key_is_printed() -> None:
    seal = SERVER.seal(SealKind.CUSTOMER, MINE, "7/key")
    assert repr(seal.object_key) not in repr(seal)
    assert "wrapped" not in repr(seal)
