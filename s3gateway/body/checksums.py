"""Parses and validates the checksum headers of a request.

See https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html.
"""

from __future__ import annotations

import binascii
from dataclasses import dataclass
from typing import Final

from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from s3gateway.http.errors import S3Error

CHECKSUM_HEADER_PREFIX: Final = "x-amz-checksum-"

DIGEST_BYTES: Final = {
    ChecksumAlgorithm.CRC32: 4,
    ChecksumAlgorithm.CRC32C: 4,
    ChecksumAlgorithm.CRC64NVME: 8,
    ChecksumAlgorithm.SHA1: 20,
    ChecksumAlgorithm.SHA256: 32,
    ChecksumAlgorithm.SHA512: 64,
    ChecksumAlgorithm.MD5: 16,
    ChecksumAlgorithm.XXHASH64: 8,
    ChecksumAlgorithm.XXHASH3: 8,
    ChecksumAlgorithm.XXHASH128: 16,
}

HEADER_BY_ALGORITHM: Final = {algorithm: CHECKSUM_HEADER_PREFIX + algorithm.value for algorithm in ChecksumAlgorithm}
_ALGORITHM_BY_HEADER: Final = {header: algorithm for algorithm, header in HEADER_BY_ALGORITHM.items()}

DEFAULT_ALGORITHM: Final = ChecksumAlgorithm.CRC64NVME
"""The checksum that S3 computes if the client sends none."""

FULL_OBJECT_ALGORITHMS: Final = frozenset(
    (ChecksumAlgorithm.CRC32, ChecksumAlgorithm.CRC32C, ChecksumAlgorithm.CRC64NVME)
)


def encode_checksum(digest: bytes) -> str:
    return binascii.b2a_base64(digest, newline=False).decode("ascii")


def is_checksum_value(algorithm: ChecksumAlgorithm, value: str) -> bool:
    """Return whether `value` is strict base64 of the algorithm's digest length."""
    return _decoded_length(value) == DIGEST_BYTES[algorithm]


def _decoded_length(value: str) -> int:
    try:
        return len(binascii.a2b_base64(value, strict_mode=True))
    except binascii.Error, ValueError:
        return -1


@dataclass(frozen=True, slots=True)
class DeclaredChecksum:
    """A checksum declared by the client. `value` is "" if it will arrive in the trailer."""

    algorithm: ChecksumAlgorithm
    value: str = ""

    @property
    def in_trailer(self) -> bool:
        return not self.value


def parse_algorithm(value: str) -> ChecksumAlgorithm:
    """Parse the value of `x-amz-checksum-algorithm` or `x-amz-sdk-checksum-algorithm`, ignoring case."""
    try:
        return ChecksumAlgorithm(value.lower())
    except ValueError:
        raise S3Error(
            "InvalidRequest",
            "Checksum algorithm provided is unsupported. Please try again with any of the valid types: "
            f"[{', '.join(sorted(algorithm.name for algorithm in ChecksumAlgorithm))}]",
        ) from None


def declared_checksum(
    values: dict[str, str], *, trailer_header: str = "", sdk_algorithm: str = ""
) -> DeclaredChecksum | None:
    """Return the checksum that a request declares, or None.

    `values` holds the `x-amz-checksum-*` headers by lowercase name, excluding -type, -algorithm and -mode. Raises
    `S3Error` for multiple, unknown or malformed checksums.
    """
    if not values and not trailer_header and not sdk_algorithm:
        return None
    for name in values:
        if name not in _ALGORITHM_BY_HEADER:
            raise S3Error("InvalidRequest", "The algorithm type you specified in x-amz-checksum- header is invalid.")
    if len(values) + bool(trailer_header) > 1:
        raise S3Error(
            "InvalidRequest", "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed."
        )
    wanted = parse_algorithm(sdk_algorithm) if sdk_algorithm else None
    if trailer_header:
        algorithm = _ALGORITHM_BY_HEADER.get(trailer_header.strip().lower())
        if algorithm is None:
            raise S3Error("InvalidRequest", "The value specified in the x-amz-trailer header is not supported")
        declared = DeclaredChecksum(algorithm)
    elif values:
        (name, value), = values.items()  # fmt: skip
        declared = DeclaredChecksum(_ALGORITHM_BY_HEADER[name], _validate_value(name, value))
    else:
        raise S3Error(
            "InvalidRequest",
            "x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers "
            "were found.",
        )
    if wanted is not None and wanted is not declared.algorithm:
        raise S3Error("InvalidRequest", "Value for x-amz-sdk-checksum-algorithm header is invalid.")
    return declared


def _validate_value(header: str, value: str) -> str:
    if not is_checksum_value(_ALGORITHM_BY_HEADER[header], value):
        raise _invalid_value(header)
    return value


def _invalid_value(header: str) -> S3Error:
    length = DIGEST_BYTES[_ALGORITHM_BY_HEADER[header]]
    return S3Error("InvalidRequest", f"Value for {header} header is invalid. Expecting {length} bytes in base64.")


def parse_content_md5(value: str) -> bytes:
    """Decode a Content-MD5 header. Raises `InvalidDigest` unless it is 16 bytes in base64."""
    try:
        digest = binascii.a2b_base64(value, strict_mode=True)
    except binascii.Error, ValueError:
        digest = b""
    if len(digest) != 16:
        raise S3Error("InvalidDigest", fields={"Content-MD5": value})
    return digest


def upload_checksum(algorithm_header: str, type_header: str) -> tuple[ChecksumAlgorithm, ChecksumType] | None:
    """Parse the checksum algorithm and type headers of a multipart upload, or return None if both are absent."""
    kind: ChecksumType | None = None
    if type_header:
        try:
            kind = ChecksumType(type_header.upper())
        except ValueError:
            raise S3Error("InvalidRequest", "Value for x-amz-checksum-type header is invalid.") from None
    if not algorithm_header:
        if kind is not None:
            raise S3Error(
                "InvalidRequest",
                "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.",
            )
        return None
    algorithm = parse_algorithm(algorithm_header)
    if kind is None:
        kind = ChecksumType.FULL_OBJECT if algorithm is ChecksumAlgorithm.CRC64NVME else ChecksumType.COMPOSITE
    full = kind is ChecksumType.FULL_OBJECT
    if (full and algorithm not in FULL_OBJECT_ALGORITHMS) or (not full and algorithm is ChecksumAlgorithm.CRC64NVME):
        raise S3Error(
            "InvalidRequest",
            f"The {kind.value} checksum type cannot be used with the {algorithm.value} checksum algorithm.",
        )
    return algorithm, kind


def parse_object_checksum(header: str, value: str, kind: ChecksumType | None) -> Checksum:
    """Parse the whole-object checksum of CompleteMultipartUpload. A composite checksum ends in `-N`."""
    algorithm = _ALGORITHM_BY_HEADER.get(header)
    if algorithm is None:
        raise S3Error("InvalidRequest", "The algorithm type you specified in x-amz-checksum- header is invalid.")
    plain, dash, count = value.partition("-")
    composite = bool(dash)
    if not is_checksum_value(algorithm, plain) or (composite and not (count.isascii() and count.isdecimal())):
        raise _invalid_value(header)
    if kind is None:
        kind = ChecksumType.COMPOSITE if composite else ChecksumType.FULL_OBJECT
    return Checksum(algorithm, value, kind)
