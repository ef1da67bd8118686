"""Compares the contents of files and objects by the checksums that stores record."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote

from anvil.s3.client import object_from_headers
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import FatalError, S3ResponseError
from anvil.s3.part_plan import PartRange, plan_parts
from anvil.s3.protocol import LINK_HEADER
from anvil_cli.s3 import checksums
from anvil_cli.s3.locations import LocalLocation, Location
from anvil_cli.session import CommandSession
from anvil_cli.transfers.download import full_object_checksum, is_md5
from anvil_cli.transfers.fingerprints import read_blocks
from anvil_cli.tree_diff import TreeEntry

ComparisonSide = tuple[Location, TreeEntry]
"""One side of a comparison: a folder and an entry below it."""


def resolve_link(session: CommandSession, side: ComparisonSide) -> TreeEntry | None:
    """If the entry is a link in a bucket, return it with the size, time and ETag of the link's target."""
    folder, entry = side
    if isinstance(folder, LocalLocation) or not entry.may_be_link:
        return None
    reply = _head(session, side)
    if reply is None or not reply.header(LINK_HEADER):
        return None
    found = object_from_headers(entry.name, reply)
    return replace(entry, size=found.size, modified=found.modified, etag=found.etag)


def link_target(session: CommandSession, side: ComparisonSide) -> str:
    """Return the key to which a link in a bucket points, or an empty string for any other object."""
    reply = _head(session, side)
    return unquote(reply.header(LINK_HEADER).partition("?")[0]) if reply else ""


def same_content(session: CommandSession, source: ComparisonSide, target: ComparisonSide) -> bool:
    """Return whether both sides have the same content. Without a comparable checksum they count as different."""
    if source[1].size != target[1].size:
        return False
    file = next((side for side in (source, target) if isinstance(side[0], LocalLocation)), None)
    if not source[1].size or (file is None and source[1].etag and source[1].etag == target[1].etag):
        return True
    stored = [side for side in (source, target) if not isinstance(side[0], LocalLocation)]
    if not stored:
        return checksums.md5(_blocks(source)) == checksums.md5(_blocks(target))
    replies = [_head(session, side) for side in stored]
    for one in checksums.supported_algorithms():
        values = [
            reply.header(one.header) for reply in replies if reply is not None and full_object_checksum(reply, (one,))
        ]
        if len(values) == len(stored):
            return values[0] == (values[1] if file is None else one.text(one.of(_blocks(file))))
    if file is None:
        return False
    etag, parts = stored[0][1].etag, plan_parts(file[1].size)
    if is_md5(etag):
        return checksums.md5(_blocks(file)).hex() == etag
    if not etag.endswith(f"-{len(parts)}"):
        return False
    return checksums.multipart_etag(checksums.md5(_blocks(file, span)).hex() for span in parts) == etag


def _head(session: CommandSession, side: ComparisonSide) -> BufferedResponse | None:
    """Return the reply to HEAD, or None if the object is gone or may not be read."""
    folder, entry = side
    assert not isinstance(folder, LocalLocation)
    try:
        return session.store(folder).head(folder.at(folder.folder().place.key + entry.name).place)[1]
    except S3ResponseError as error:
        if error.http_status not in (403, 404) or isinstance(error, FatalError):
            raise
        return None


def _blocks(side: ComparisonSide, span: PartRange | None = None) -> Iterator[bytes]:
    with open(Path(str(side[0])) / side[1].name, "rb", buffering=0) as file:
        yield from read_blocks(file.fileno(), span or PartRange(1, 0, side[1].size))
