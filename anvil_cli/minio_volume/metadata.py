"""Parses the files that describe an object: `xl.meta`, and the older `xl.json` and `fs.json`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sized
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, BinaryIO, Final, NamedTuple
from uuid import UUID

import msgpack
import xxhash

from anvil_cli.minio_volume.errors import USE_MINIO, USE_RUSTFS, UnreadableData, parsing, require

NULL_ID: Final = "null"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_INTERNAL: Final = "x-minio-internal-"
_HEADER_BYTES: Final = 8
_NEWEST_MINOR_VERSION: Final = 3
_OBJECT, _MARKER, _LEGACY = 1, 2, 3
_STREAMING_HASH: Final = "highwayhash256S"
_MAX_METADATA_BYTES: Final = 32 << 20
_MAX_ELEMENTS: Final = 250_000
"""The limit for the decoded elements of one version, which is enough for 10,000 parts in the oldest format."""
_MAX_PARTS: Final = 10_000
_MAX_SHARDS: Final = 32
_MAX_BLOCK_BYTES: Final = 10 << 20


class StoredPart(NamedTuple):
    number: int
    stored_size: int
    original_size: int
    """The size before compression. It is reliable only for the parts of a compressed multipart object."""


class Coding(NamedTuple):
    data_shards: int
    parity_shards: int
    block_bytes: int
    has_block_hashes: bool = True


@dataclass(frozen=True, slots=True)
class StoredVersion:
    """A version or delete marker, as all drives describe it."""

    id: str
    order: int
    """The time of the write in nanoseconds."""
    is_marker: bool = False
    headers: Mapping[str, str] = field(default_factory=dict)
    """The ETag, content headers, metadata, tags and locks, by lower-case name."""
    internal: Mapping[str, bytes] = field(default_factory=dict)
    """MinIO's own metadata, by lower-case name without its prefix."""
    parts: tuple[StoredPart, ...] = ()
    coding: Coding | None = None
    data_directory: str = ""
    is_legacy: bool = False

    def __post_init__(self) -> None:
        require(type(self.order) is int and 0 <= self.order < 1 << 63)

    @property
    def is_empty(self) -> bool:
        return not any(part.stored_size for part in self.parts)

    @property
    def is_tiered(self) -> bool:
        return self.internal.get("transition-status") == b"complete"

    @property
    def is_being_purged(self) -> bool:
        """Whether it was deleted, and MinIO keeps it only until the deletion has been replicated."""
        return bool(self.internal.get("purgestatus"))

    @property
    def modified(self) -> datetime:
        """The time with the precision of MinIO's listings."""
        return _EPOCH + timedelta(milliseconds=self.order // 1_000_000)


class DriveEntry(NamedTuple):
    """One drive's metadata for a version, with the number and location of its shard."""

    version: StoredVersion
    shard: int = 0
    inline: tuple[int, int] | None = None
    """The offset and length of the shard, if it is inside `xl.meta`."""
    distribution: tuple[int, ...] = ()
    """The number of the shard for each position in the erasure set."""

    def shard_at(self, position: int) -> int:
        """Return the number of the shard, given the drive's position in its set.

        When MinIO copies an object onto itself, it overwrites the recorded number with that position.
        """
        return self.distribution[position] if self.distribution and self.shard == position else self.shard


def parse_xl_meta(file: BinaryIO) -> list[DriveEntry]:
    """Return the versions in an `xl.meta`, without loading their inline data. Raises `UnreadableData` or OSError."""
    with parsing("xl.meta"):
        header = file.read(_HEADER_BYTES)
        require(header[:4] == b"XL2 " and len(header) == _HEADER_BYTES)
        major, minor = (1, 0) if header[4:] == b"1   " else (header[4], header[6])
        if major != 1 or minor > _NEWEST_MINOR_VERSION:
            raise UnreadableData(f"xl.meta has the unknown format {major}.{minor}; {USE_MINIO}")
        outer = _unpacker(file)
        if minor == 0:
            return [_entry(each, {}) for each in outer.unpack()["Versions"]]
        metadata = outer.unpack()
        require(minor == 1 or outer.unpack() == xxhash.xxh64_intdigest(metadata) & 0xFFFFFFFF)
        inline = _inline_places(outer)
        versions = unpack(metadata)["Versions"] if minor < 3 else _indexed_versions(metadata)
        return [_entry(each, inline) for each in versions]


def parse_xl_json(data: bytes) -> DriveEntry:
    with parsing("xl.json"):
        fields = json.loads(data)
        erasure = fields["erasure"]
        has_block_hashes = all(each["algorithm"] == _STREAMING_HASH for each in erasure.get("checksum") or ())
        coding = Coding(erasure["data"], erasure["parity"], erasure["blockSize"], has_block_hashes)
        modified = (datetime.fromisoformat(fields["stat"]["modTime"]) - _EPOCH) // timedelta.resolution * 1000
        parts = _parts(_json_parts(fields), fields["stat"]["size"])
        version = StoredVersion(NULL_ID, modified, False, *_split(fields.get("meta")), parts, coding, is_legacy=True)
        return _coded_entry(version, erasure["index"], erasure.get("distribution"))


def parse_fs_json(data: bytes, size: int, modified: int) -> StoredVersion:
    """Describe a plain file of this size and time. `data` is empty for a file that MinIO did not write."""
    with parsing("fs.json"):
        fields = json.loads(data or b"{}")
        parts = _parts(_json_parts(fields), size)
        return StoredVersion(NULL_ID, modified, False, *_split(fields.get("meta")), parts, is_legacy=True)


def unpack(data: bytes) -> Any:
    """Decode one MessagePack value within bounded memory. Call this inside `parsing`."""
    return msgpack.unpackb(data, **_limits())


def _unpacker(file: BinaryIO | None) -> msgpack.Unpacker:
    return msgpack.Unpacker(file, read_size=4096, max_buffer_size=_MAX_METADATA_BYTES, **_limits())


def _limits() -> dict[str, Any]:
    elements = 0

    def count(container: Sized) -> Sized:
        nonlocal elements
        elements += len(container) + 1
        require(elements <= _MAX_ELEMENTS)
        return container

    lengths = {"max_array_len": _MAX_PARTS, "max_map_len": _MAX_PARTS}
    return {"list_hook": count, "object_hook": count, "unicode_errors": "replace", **lengths}


def _indexed_versions(metadata: bytes) -> Iterator[Any]:
    """Decode the versions of format 1.3, in which each follows a summary."""
    values = _unpacker(None)
    values.feed(metadata)
    *_, count = values.unpack(), values.unpack(), values.unpack()
    for _ in range(count):
        values.skip()
        yield unpack(values.unpack())


def _inline_places(values: msgpack.Unpacker) -> dict[str, tuple[int, int]]:
    """Locate the inline shards by version ID or, as in early 2021, by data directory.

    They have their own checksums, so damage here spares the metadata.
    """
    places = {}
    try:
        require(values.unpack() == 1)
        for _ in range(min(values.read_map_header(), _MAX_ELEMENTS)):
            name, length = values.unpack(), len(values.unpack())
            require(len(name) <= len(str(UUID(int=0))))
            places[name] = (_HEADER_BYTES + values.tell() - length, length)
    except TypeError, ValueError, msgpack.UnpackException:
        pass
    return places


def _entry(record: Any, inline: Mapping[str, tuple[int, int]]) -> DriveEntry:
    if isinstance(record, list) and record[0] in ("Object", "Delete", "DeleteMarker"):
        raise UnreadableData(f"xl.meta has the encoding of an early RustFS; {USE_RUSTFS}")
    if record["Type"] == _LEGACY:
        return _legacy_entry(record["V1Obj"])
    fields = record["DelObj" if record["Type"] == _MARKER else "V2Obj"]
    version_id = str(UUID(bytes=fields["ID"])) if any(fields["ID"]) else NULL_ID
    modified, metadata = fields["MTime"], _split(fields.get("MetaUsr"), fields.get("MetaSys"))
    if record["Type"] == _MARKER:
        return DriveEntry(StoredVersion(version_id, modified, True, *metadata))
    require(record["Type"] == _OBJECT and fields["EcAlgo"] == 1)
    numbers = fields["PartNums"] or ()
    listed = zip(numbers, fields["PartSizes"] or (), fields.get("PartASizes") or [0] * len(numbers), strict=True)
    coding = Coding(fields["EcM"], fields["EcN"], fields["EcBSize"], fields["CSumAlgo"] == 1)
    directory = str(UUID(bytes=fields["DDir"]))
    version = StoredVersion(version_id, modified, False, *metadata, _parts(listed, fields["Size"]), coding, directory)
    return _coded_entry(version, fields["EcIndex"], fields["EcDist"], inline.get(version_id) or inline.get(directory))


def _legacy_entry(fields: Any) -> DriveEntry:
    """Convert an `xl.json` that MinIO has moved into an `xl.meta`."""
    erasure, time = fields["Erasure"], fields["Stat"]["ModTime"].data
    modified = int.from_bytes(time[:8]) * 1_000_000_000 + int.from_bytes(time[8:])
    has_block_hashes = all(each["Algorithm"] == 3 for each in erasure["Checksums"] or ())
    coding = Coding(erasure["DataBlocks"], erasure["ParityBlocks"], erasure["BlockSize"], has_block_hashes)
    names = (("Number", "n"), ("Size", "s"), ("ActualSize", "as"))
    listed = (tuple(part.get(long, part.get(short)) for long, short in names) for part in fields["Parts"] or ())
    directory = "legacy" if fields.get("DataDir") else ""
    parts = _parts(listed, fields["Stat"]["Size"])
    version = StoredVersion(NULL_ID, modified, False, *_split(fields["Meta"]), parts, coding, directory, is_legacy=True)
    return _coded_entry(version, erasure["Index"], erasure.get("Distribution"))


def _coded_entry(
    version: StoredVersion, index: int, distribution: Iterable[int] | None, inline: tuple[int, int] | None = None
) -> DriveEntry:
    assert version.coding is not None
    data_shards, parity_shards, block_bytes, _ = version.coding
    require(all(type(number) is int for number in (data_shards, parity_shards, block_bytes, index)))
    require(data_shards > 0 and parity_shards >= 0 and 0 < index <= data_shards + parity_shards <= _MAX_SHARDS)
    require(0 < block_bytes <= _MAX_BLOCK_BYTES)
    shards = tuple(int(number) - 1 for number in distribution or ())
    require(not shards or sorted(shards) == list(range(data_shards + parity_shards)))
    return DriveEntry(version, index - 1, inline, shards)


def _json_parts(fields: Any) -> Iterator[tuple[Any, ...]]:
    return ((part["number"], part["size"], part.get("actualSize", 0)) for part in fields.get("parts") or ())


def _parts(listed: Iterable[tuple[Any, ...]], size: int) -> tuple[StoredPart, ...]:
    parts = tuple(StoredPart(*each) for each in listed) or (StoredPart(1, size, 0),)
    if len(parts) == 1:
        parts = (parts[0]._replace(stored_size=size),)
    require(all(type(number) is int and abs(number) < 1 << 50 for part in parts for number in part))
    require(
        len(parts) <= _MAX_PARTS and all(0 <= part.number <= _MAX_PARTS and part.stored_size >= 0 for part in parts)
    )
    require(sum(part.stored_size for part in parts) == size)
    return parts


def _split(user: Any, system: Any = None) -> tuple[dict[str, str], dict[str, bytes]]:
    """Return the headers and the internal metadata. Older formats keep both in one map."""
    headers, internal = {}, {}
    for given, value in (*(user or {}).items(), *(system or {}).items()):
        name, data = given.lower(), value.encode() if isinstance(value, str) else value or b""
        require(isinstance(name, str) and isinstance(data, bytes) and name.encode())
        if name.startswith(_INTERNAL):
            internal[name.removeprefix(_INTERNAL)] = data
        elif given in (user or ()):
            headers[name] = data.decode(errors="replace")
    return headers, internal
