"""Compares the contents of files and objects: by ETags and checksums where they decide, and otherwise by reading."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import unquote

from anvil.s3.client import ObjectPath, S3Client, StoredObject, object_from_headers
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil.s3.part_plan import PartRange, part_bytes
from anvil.s3.protocol import LINK_HEADER
from anvil_cli.s3 import checksums
from anvil_cli.s3.locations import LocalLocation, Location, RemoteLocation
from anvil_cli.session import CommandSession
from anvil_cli.transfers.download import full_object_checksum, has_md5_etag, is_md5, read_span
from anvil_cli.transfers.fingerprints import read_blocks
from anvil_cli.tree_diff import TreeEntry

_READ_BYTES: Final = 4 << 20
_NO_ETAG: Final = re.compile(r"(0+(-1)?)?")
"""MinIO's file system mode gives one ETag of zeros to all files that it has not written itself."""

ComparisonSide = tuple[Location, TreeEntry]
"""One side of a comparison: a folder and an entry below it."""


class NotComparable(CommandFailed):
    """An object must be read to compare it, but it is gone or may not be read."""


class _Object(NamedTuple):
    store: S3Client
    place: ObjectPath
    found: StoredObject
    description: BufferedResponse

    @property
    def uses_kms(self) -> bool:
        """Whether the object is encrypted in a way that makes its ETag independent of its content."""
        return self.description.header("x-amz-server-side-encryption").startswith("aws:kms")

    @property
    def part_count(self) -> int:
        count = self.found.etag.partition("-")[2]
        return int(count) if count.isdecimal() else 0


def resolve_link(session: CommandSession, side: ComparisonSide) -> TreeEntry | None:
    """If the entry is a link in a bucket, return it with the size, time and ETag of the link's target."""
    folder, entry = side
    if isinstance(folder, LocalLocation) or not entry.may_be_link:
        return None
    reply = _head(session, side)
    if reply is None or not reply.header(LINK_HEADER):
        return None
    found = object_from_headers(entry.name, reply)
    return entry._replace(size=found.size, modified=found.modified, etag=found.etag)


def link_target(session: CommandSession, side: ComparisonSide) -> str:
    """Return the key to which a link in a bucket points, or an empty string for any other object."""
    reply = _head(session, side)
    return unquote(reply.header(LINK_HEADER).partition("?")[0]) if reply else ""


def has_etag(entry: TreeEntry) -> bool:
    return not _NO_ETAG.fullmatch(entry.etag)


def same_content(session: CommandSession, first: ComparisonSide, second: ComparisonSide) -> bool:
    """Return whether two entries of equal size have the same content. Times play no part. Raises `NotComparable`."""
    files = [side for side in (first, second) if isinstance(side[0], LocalLocation)]
    stored = [(folder, entry) for folder, entry in (first, second) if isinstance(folder, RemoteLocation)]
    if len(files) == len(stored) and is_md5(etag := stored[0][1].etag) and _md5(files[0]) == etag:
        return True
    try:
        objects = [_describe(session, *side) for side in stored]
        if objects and (verdict := _compare_digests(files[0] if files else None, objects)) is not None:
            return verdict
        sides: list[ComparisonSide | _Object] = [*files, *objects]
        return all(_read(sides[0], span) == _read(sides[1], span) for span in _spans(first[1], _READ_BYTES))
    except S3ResponseError as error:
        if error.http_status not in (403, 404) or isinstance(error, FatalError):
            raise
        raise NotComparable(
            f"its content cannot be compared ({error}): allow reading it, or add --size-only"
        ) from error


def _describe(session: CommandSession, folder: RemoteLocation, entry: TreeEntry) -> _Object:
    store, place = session.store(folder), _place(folder, entry)
    described = _Object(store, place, *store.head(place))
    # Some stores list an SSE-KMS object with a different ETag from the one they send with it.
    is_listed = described.found.etag == entry.etag or (
        described.uses_kms and int(described.found.modified) == int(entry.modified)
    )
    if (has_etag(entry) and not is_listed) or described.found.size != entry.size:
        raise NotComparable("it changed while it was compared: run the command again")
    return described


def _compare_digests(file: ComparisonSide | None, objects: Sequence[_Object]) -> bool | None:
    """Return what the digests prove, or None. The caller has found no two equal MD5s or ETags.

    A CRC can only prove a difference, because all files that end with their own CRC, as firmware images do, have the
    same one.
    """
    if all(has_md5_etag(one.description) and one.found.etag.strip("0") for one in objects):
        return False
    if file is not None and _has_multipart_etag(file, objects[0]):
        return True
    for algorithm in checksums.supported_algorithms():
        found = [full_object_checksum(one.description, (algorithm,)) for one in objects]
        if len(values := [each[1] for each in found if each]) == len(objects):
            other = values[1] if file is None else algorithm.text(algorithm.of(_blocks(file)))
            return None if values[0] == other else False
    return None


def _has_multipart_etag(file: ComparisonSide, stored: _Object) -> bool:
    if not stored.part_count or stored.uses_kms:
        return False
    size = file[1].size
    return any(
        checksums.multipart_etag(_md5(file, span) for span in _spans(file[1], length)) == stored.found.etag
        for length in _part_sizes(stored)
        if length and -(-size // length) == stored.part_count
    )


def _part_sizes(stored: _Object) -> Iterator[int]:
    """Yield the part size of this command's uploads and then, if it is another, that of the object's first part."""
    yield (own := part_bytes(stored.found.size))
    try:
        reply = stored.store.connection.request("HEAD", f"/{stored.place}", {"partNumber": "1"})
    except S3ResponseError as error:
        if error.http_status not in (400, 416, 501) or isinstance(error, FatalError):
            raise
        return
    if (length := int(reply.header("content-length") or 0)) != own:
        yield length


def _spans(entry: TreeEntry, length: int) -> Iterator[PartRange]:
    for number, start in enumerate(range(0, entry.size, length), 1):
        yield PartRange(number, start, min(length, entry.size - start))


def _read(side: ComparisonSide | _Object, span: PartRange) -> bytes:
    if isinstance(side, _Object):
        return read_span(side.store, side.place, side.found, span)
    return b"".join(_blocks(side, span))


def _md5(file: ComparisonSide, span: PartRange | None = None) -> str:
    return checksums.md5(_blocks(file, span)).hex()


def _place(folder: RemoteLocation, entry: TreeEntry) -> ObjectPath:
    return folder.at(folder.folder().place.key + entry.name).place


def _head(session: CommandSession, side: ComparisonSide) -> BufferedResponse | None:
    """Return the reply to HEAD, or None if the object is gone or may not be read."""
    folder, entry = side
    assert not isinstance(folder, LocalLocation)
    try:
        return session.store(folder).head(_place(folder, entry))[1]
    except S3ResponseError as error:
        if error.http_status not in (403, 404) or isinstance(error, FatalError):
            raise
        return None


def _blocks(side: ComparisonSide, span: PartRange | None = None) -> Iterator[bytes]:
    with open(Path(str(side[0])) / side[1].name, "rb", buffering=0) as file:
        yield from read_blocks(file.fileno(), span or PartRange(1, 0, side[1].size))
