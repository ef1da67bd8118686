"""The additional checksums that S3 clients attach to objects and parts."""

from __future__ import annotations

import enum
from dataclasses import dataclass


class ChecksumAlgorithm(enum.StrEnum):
    """The additional checksums of S3; the value is the lower-case suffix of `x-amz-checksum-`."""

    CRC32 = "crc32"
    CRC32C = "crc32c"
    CRC64NVME = "crc64nvme"
    SHA1 = "sha1"
    SHA256 = "sha256"
    SHA512 = "sha512"
    MD5 = "md5"
    XXHASH64 = "xxhash64"
    XXHASH3 = "xxhash3"
    XXHASH128 = "xxhash128"
    """The 128-bit variant of XXH3. `XXHASH3` is the 64-bit variant."""


class ChecksumType(enum.StrEnum):
    FULL_OBJECT = "FULL_OBJECT"
    COMPOSITE = "COMPOSITE"


SEALED_VALUE = "sealed:"
"""The prefix of an encrypted checksum value. On its own, it means that the value derives from the parts' checksums."""


@dataclass(frozen=True, slots=True)
class Checksum:
    """An object or part checksum. `value` is Base64, as on the wire, and ends in `-N` if composite."""

    algorithm: ChecksumAlgorithm
    value: str
    type: ChecksumType = ChecksumType.FULL_OBJECT

    @property
    def sealed(self) -> bool:
        """Whether the value is hidden until it is decrypted with the object's key. See `ObjectSeal`."""
        return self.value.startswith(SEALED_VALUE)
