"""Computes checksums in the engine, for data that it re-reads and for multipart objects from their parts.

A FULL_OBJECT CRC is combined from the parts' CRCs without reading any data. A COMPOSITE checksum is the checksum of the
parts' checksums, with the suffix `-N`. Values are base64, as on the wire.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence

from awscrt import checksums as awscrt_checksums

from dataplane.checksums import RunningDigest, new_digest
from dataplane.contracts.checksums import SEALED_VALUE, Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import PartRecord

_CRC_BYTES = {ChecksumAlgorithm.CRC32: 4, ChecksumAlgorithm.CRC32C: 4, ChecksumAlgorithm.CRC64NVME: 8}
_CRC_COMBINERS: dict[ChecksumAlgorithm, Callable[[int, int, int], int]] = {
    ChecksumAlgorithm.CRC32: awscrt_checksums.combine_crc32,
    ChecksumAlgorithm.CRC32C: awscrt_checksums.combine_crc32c,
    ChecksumAlgorithm.CRC64NVME: awscrt_checksums.combine_crc64nvme,
}


def finish_checksum(algorithm: ChecksumAlgorithm, running: RunningDigest) -> Checksum:
    return Checksum(algorithm, base64.b64encode(running.digest()).decode())


def default_type(algorithm: ChecksumAlgorithm) -> ChecksumType:
    """Return the checksum type of a multipart upload that specified only an algorithm."""
    return ChecksumType.FULL_OBJECT if algorithm is ChecksumAlgorithm.CRC64NVME else ChecksumType.COMPOSITE


def supports_type(algorithm: ChecksumAlgorithm, kind: ChecksumType) -> bool:
    """Return whether a multipart upload may use this algorithm and type.

    Only CRCs can be FULL_OBJECT, and CRC64NVME cannot be COMPOSITE.
    """
    if kind is ChecksumType.FULL_OBJECT:
        return algorithm in _CRC_COMBINERS
    return algorithm is not ChecksumAlgorithm.CRC64NVME


def multipart_checksum(
    algorithm: ChecksumAlgorithm, kind: ChecksumType, parts: Sequence[PartRecord]
) -> Checksum | None:
    """Return an object's checksum from those of its parts, or None if a part has none with this algorithm.

    If the parts' checksums are encrypted, the value is the placeholder `SEALED_VALUE`.
    """
    digests: list[bytes] = []
    for part in parts:
        if part.checksum is None or part.checksum.algorithm is not algorithm:
            return None
        if part.checksum.sealed:
            return Checksum(algorithm, SEALED_VALUE, kind)
        digests.append(base64.b64decode(part.checksum.value))
    if kind is ChecksumType.FULL_OBJECT:
        return _combined(algorithm, parts, digests)
    running = new_digest(algorithm)
    running.update(b"".join(digests))
    value = base64.b64encode(running.digest()).decode()
    return Checksum(algorithm, f"{value}-{len(parts)}", ChecksumType.COMPOSITE)


def _combined(algorithm: ChecksumAlgorithm, parts: Sequence[PartRecord], digests: Sequence[bytes]) -> Checksum:
    combine = _CRC_COMBINERS[algorithm]
    value = 0
    for part, digest in zip(parts, digests, strict=True):
        value = combine(value, int.from_bytes(digest, "big"), part.size)
    encoded = base64.b64encode(value.to_bytes(_CRC_BYTES[algorithm], "big")).decode()
    return Checksum(algorithm, encoded, ChecksumType.FULL_OBJECT)
