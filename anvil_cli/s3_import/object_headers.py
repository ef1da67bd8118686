"""Translates the headers of a source object into those of the request that writes its copy."""

from __future__ import annotations

from typing import Final, NamedTuple

from anvil.s3.connection import BufferedResponse
from anvil.s3.protocol import LINK_HEADER
from dataplane.contracts.checksums import ChecksumAlgorithm
from dataplane.contracts.objects import STORAGE_CLASSES

_METADATA: Final = "x-amz-meta-"
_EXTRACT: Final = "x-amz-meta-snowball-auto-extract"
_CHECKSUM: Final = "x-amz-checksum-"
_ALGORITHMS: Final = frozenset(algorithm.value.lower() for algorithm in ChecksumAlgorithm)
_COPIED_HEADERS: Final = frozenset(
    (
        "content-type", "content-encoding", "content-language", "content-disposition", "cache-control", "expires",
        "x-amz-website-redirect-location",
    )
)  # fmt: skip


class SourceChecksum(NamedTuple):
    algorithm: str
    """The name of the checksum algorithm, in lower case."""
    value: str
    is_composite: bool

    @property
    def header(self) -> dict[str, str]:
        return {_CHECKSUM + self.algorithm: self.value}


def checksum_of(reply: BufferedResponse) -> SourceChecksum | None:
    for name, value in reply.headers.items():
        algorithm = name.lower().removeprefix(_CHECKSUM)
        if name.lower().startswith(_CHECKSUM) and algorithm not in ("type", "mode", "algorithm"):
            return SourceChecksum(algorithm, value, "-" in value or reply.header(f"{_CHECKSUM}type") == "COMPOSITE")
    return None


def is_supported(checksum: SourceChecksum) -> bool:
    return checksum.algorithm in _ALGORITHMS


def stored_headers(reply: BufferedResponse, size: int, changes: list[str]) -> dict[str, str]:
    """Return the content headers, metadata and storage class, and add to `changes` what differs."""
    headers: dict[str, str] = {}
    for given, value in reply.headers.items():
        name = given.lower()
        if name in _COPIED_HEADERS or name.startswith(_METADATA):
            headers[name] = (
                f"{headers[name]},{decode_header_value(value)}" if name in headers else decode_header_value(value)
            )
    # The target would act on these: unpack the object, or serve another object in its place.
    for name in (_EXTRACT,) if size else (_EXTRACT, LINK_HEADER):
        if name in headers:
            renamed = name
            while renamed in headers:
                renamed = f"{_METADATA}imported-{renamed.removeprefix(_METADATA)}"
            headers[renamed] = headers.pop(name)
            changes.append(f"{name} would be a command at the target, and is stored as {renamed}")
    storage_class = reply.header("x-amz-storage-class")
    if storage_class in STORAGE_CLASSES:
        headers["x-amz-storage-class"] = storage_class
    elif storage_class:
        changes.append(f"it was imported as STANDARD instead of {storage_class}; the target's lifecycle rules apply")
    return headers


def decode_header_value(value: str) -> str:
    """Decode a header value. Python reads headers as Latin-1, and S3 sends UTF-8."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value
