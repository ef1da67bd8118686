"""Checksums of objects from those of their parts, against what the whole bytes give."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest

from dataplane.checksums import new_digest
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import PartRecord
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.objects.checksums import default_type, finish_checksum, multipart_checksum, supports_type
from dataplane.objects.digests import DigestFeed
from dataplane.runtime.bulk import BULK_BYTES

KNOWN = {
    # Of the nine bytes 123456789, as the catalogues of check values have them.
    ChecksumAlgorithm.CRC32: "cbf43926",
    ChecksumAlgorithm.CRC32C: "e3069283",
    ChecksumAlgorithm.CRC64NVME: "ae8b14860a799888",
    ChecksumAlgorithm.SHA1: hashlib.sha1(b"123456789").hexdigest(),
    ChecksumAlgorithm.SHA256: hashlib.sha256(b"123456789").hexdigest(),
    ChecksumAlgorithm.SHA512: hashlib.sha512(b"123456789").hexdigest(),
    ChecksumAlgorithm.MD5: hashlib.md5(b"123456789").hexdigest(),
    ChecksumAlgorithm.XXHASH64: "8cb841db40e6ae83",
    ChecksumAlgorithm.XXHASH3: "72dcb18b67a17dff",
    ChecksumAlgorithm.XXHASH128: "33119477ede5dcd5e9716427681d5860",
}
CRCS = [ChecksumAlgorithm.CRC32, ChecksumAlgorithm.CRC32C, ChecksumAlgorithm.CRC64NVME]


def checksum_of(algorithm: ChecksumAlgorithm, data: bytes) -> Checksum:
    running = new_digest(algorithm)
    running.update(data)
    return finish_checksum(algorithm, running)


def part(number: int, data: bytes, algorithm: ChecksumAlgorithm | None) -> PartRecord:
    blob = BlobRecord(uuid4(), len(data), ErasureProfile(1, 0), 1 << 20, (1,), None)
    return PartRecord(number, len(data), "", blob, checksum_of(algorithm, data) if algorithm else None)


@pytest.mark.parametrize("algorithm", list(ChecksumAlgorithm))
def test_check_values(algorithm: ChecksumAlgorithm) -> None:
    assert base64.b64decode(checksum_of(algorithm, b"123456789").value).hex() == KNOWN[algorithm]


@pytest.mark.parametrize("algorithm", list(ChecksumAlgorithm))
def test_pieces_give_what_the_whole_gives(algorithm: ChecksumAlgorithm) -> None:
    running = new_digest(algorithm)
    for piece in (b"", b"123", b"4", b"56789"):
        running.update(piece)
    assert finish_checksum(algorithm, running) == checksum_of(algorithm, b"123456789")


@pytest.mark.parametrize("algorithm", CRCS)
def test_combined_crcs_are_those_of_the_whole(algorithm: ChecksumAlgorithm) -> None:
    datas = [random.Random(n).randbytes(n) for n in (100_000, 1, 0, 65_537)]
    parts = [part(number, data, algorithm) for number, data in enumerate(datas, 1)]
    assert multipart_checksum(algorithm, ChecksumType.FULL_OBJECT, parts) == checksum_of(algorithm, b"".join(datas))


def test_a_part_without_the_checksum_leaves_the_object_without() -> None:
    algorithm = ChecksumAlgorithm.CRC32
    assert (
        multipart_checksum(algorithm, ChecksumType.COMPOSITE, [part(1, b"a", algorithm), part(2, b"b", None)]) is None
    )
    assert multipart_checksum(algorithm, ChecksumType.COMPOSITE, [part(1, b"a", ChecksumAlgorithm.SHA1)]) is None


def test_which_types_are_possible() -> None:
    possible = {(a, k) for a in ChecksumAlgorithm for k in ChecksumType if supports_type(a, k)}
    full = {algorithm for algorithm, kind in possible if kind is ChecksumType.FULL_OBJECT}
    composite = {algorithm for algorithm, kind in possible if kind is ChecksumType.COMPOSITE}
    assert full == set(CRCS)
    assert composite == set(ChecksumAlgorithm) - {ChecksumAlgorithm.CRC64NVME}
    assert all(supports_type(algorithm, default_type(algorithm)) for algorithm in ChecksumAlgorithm)


class Recorder:
    def __init__(self, *, parallel: bool) -> None:
        self.parallel = parallel
        self.seen = b""
        self.threads: set[int] = set()

    def update(self, data: bytes, /) -> None:
        self.seen += data
        self.threads.add(threading.get_ident())


async def test_every_digest_sees_every_byte_in_order() -> None:
    digests = [Recorder(parallel=parallel) for parallel in (True, False, True, True)]
    pieces = [random.Random(n).randbytes(n) for n in (10, BULK_BYTES, 3, BULK_BYTES + 1, 0, 5)]
    with ThreadPoolExecutor(2) as pool:
        feed = DigestFeed(digests, pool)
        for piece in pieces:
            await feed.feed(piece)
        await feed.drain()
    assert all(digest.seen == b"".join(pieces) for digest in digests)
    here = threading.get_ident()
    assert all(digest.threads - {here} for digest in digests)


async def test_a_failing_digest_is_not_lost() -> None:
    class Failing(Recorder):
        def update(self, data: bytes, /) -> None:
            raise ValueError("broken digest")

    with ThreadPoolExecutor(1) as pool:
        feed = DigestFeed([Failing(parallel=True)], pool)
        await feed.feed(bytes(BULK_BYTES))
        with pytest.raises(ValueError, match="broken"):
            async with asyncio.timeout(60):
                await feed.drain()
