"""Bytes against what their row says: every algorithm, whole objects and parts, and what cannot be compared."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Sequence

import pytest

from dataplane.checksums import new_digest
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import PartRecord
from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.verify.content_check import ContentCheck, MultipartCheck
from dataplane.objects.checksums import finish_checksum, multipart_checksum, supports_type
from tests.support.metadata import make_blob

DATA = random.Random(3).randbytes(10_000)
PIECES = [DATA[:4_000], DATA[4_000:4_001], DATA[4_001:]]


def checksum_of(data: bytes, algorithm: ChecksumAlgorithm) -> Checksum:
    running = new_digest(algorithm)
    running.update(data)
    return finish_checksum(algorithm, running)


def run_fault(data: bytes, etag: str, checksum: Checksum | None = None) -> str:
    proof = ContentCheck(etag, checksum)
    for piece in (data[:100], data[100:]):
        for digest in proof.digests:
            digest.update(piece)
    return proof.fault()


@pytest.mark.parametrize("algorithm", list(ChecksumAlgorithm))
def test_a_run_is_compared_with_etag_and_checksum(algorithm: ChecksumAlgorithm) -> None:
    etag = hashlib.md5(DATA).hexdigest()
    assert run_fault(DATA, etag) == ""
    assert run_fault(DATA, etag, checksum_of(DATA, algorithm)) == ""
    wrong = bytes([DATA[0] ^ 1]) + DATA[1:]
    assert "ETag" in run_fault(wrong, etag)
    assert algorithm.value in run_fault(DATA, etag, checksum_of(wrong, algorithm))
    assert algorithm.value in run_fault(wrong, "not an MD5", checksum_of(DATA, algorithm))


def test_what_is_no_digest_of_the_bytes_is_not_compared() -> None:
    composite = Checksum(ChecksumAlgorithm.SHA256, "AAAA-2", ChecksumType.COMPOSITE)
    assert ContentCheck("0123-2", composite).digests == []
    assert run_fault(DATA, "0123-2", composite) == ""


def parts_of(pieces: Sequence[bytes], algorithm: ChecksumAlgorithm | None) -> list[PartRecord]:
    blob: BlobRecord = make_blob()
    return [
        PartRecord(
            number,
            len(piece),
            hashlib.md5(piece).hexdigest(),
            blob,
            checksum_of(piece, algorithm) if algorithm else None,
        )
        for number, piece in enumerate(pieces, 1)
    ]


def parts_fault(pieces: Sequence[bytes], parts: Sequence[PartRecord], etag: str, checksum: Checksum | None) -> str:
    proof = MultipartCheck(etag, checksum)
    for piece, part in zip(pieces, parts, strict=True):
        for digest in proof.digests:
            digest.update(piece)
        proof.add(part.etag, part.checksum)
    return proof.fault()


PAIRS = [
    (algorithm, kind) for algorithm in ChecksumAlgorithm for kind in ChecksumType if supports_type(algorithm, kind)
]


@pytest.mark.parametrize(("algorithm", "kind"), PAIRS)
def test_an_object_in_parts_is_compared_as_the_engine_made_it(algorithm: ChecksumAlgorithm, kind: ChecksumType) -> None:
    parts = parts_of(PIECES, algorithm)
    checksum = multipart_checksum(algorithm, kind, parts)
    etag = hashlib.md5(b"".join(bytes.fromhex(part.etag) for part in parts)).hexdigest() + "-3"
    assert parts_fault(PIECES, parts, etag, checksum) == ""
    assert parts_fault(PIECES, parts, etag, None) == ""
    swapped = [PIECES[2], PIECES[1], PIECES[0]]
    assert "ETag" in parts_fault(swapped, parts_of(swapped, algorithm), etag, checksum)
    assert algorithm.value in parts_fault(swapped, parts_of(swapped, algorithm), "unknown", checksum)


def test_composite_is_not_compared_where_a_part_has_none_of_it() -> None:
    checksum = multipart_checksum(
        ChecksumAlgorithm.SHA1, ChecksumType.COMPOSITE, parts_of(PIECES, ChecksumAlgorithm.SHA1)
    )
    assert parts_fault(PIECES, parts_of(PIECES, None), "unknown", checksum) == ""


def test_full_object_of_parts_is_compared_without_checksums_of_parts() -> None:
    checksum = checksum_of(DATA, ChecksumAlgorithm.SHA256)
    assert parts_fault(PIECES, parts_of(PIECES, None), "unknown", checksum) == ""
    assert "sha256" in parts_fault(PIECES[::-1], parts_of(PIECES[::-1], None), "unknown", checksum)
