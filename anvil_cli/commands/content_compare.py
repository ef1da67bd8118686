"""Compares the contents of files and objects by the checksums that stores record."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote

from anvil.s3.connection import Reply
from anvil.s3.errors import Hopeless, Refused
from anvil_cli.s3 import checksums
from anvil_cli.s3.client import LINK_HEADER, described
from anvil_cli.s3.locations import Local, Location
from anvil_cli.s3.part_plan import Span, spans
from anvil_cli.session import Session
from anvil_cli.transfers.download import is_md5, of_whole
from anvil_cli.transfers.fingerprints import blocks
from anvil_cli.tree_diff import Entry

Side = tuple[Location, Entry]
"""One side of a comparison: a folder and an entry below it."""


def followed(session: Session, side: Side) -> Entry | None:
    """If the entry is a link in a bucket, return it with the size, time and ETag of the link's target."""
    folder, entry = side
    if isinstance(folder, Local) or not entry.may_be_link:
        return None
    reply = _description(session, side)
    if reply is None or not reply.header(LINK_HEADER):
        return None
    found = described(entry.name, reply)
    return replace(entry, size=found.size, modified=found.modified, etag=found.etag)


def link_target(session: Session, side: Side) -> str:
    """Return the key to which a link in a bucket points, or an empty string for any other object."""
    reply = _description(session, side)
    return unquote(reply.header(LINK_HEADER).partition("?")[0]) if reply else ""


def same_content(session: Session, source: Side, target: Side) -> bool:
    """Return whether both sides have the same content. Without a comparable checksum they count as different."""
    if source[1].size != target[1].size:
        return False
    file = next((side for side in (source, target) if isinstance(side[0], Local)), None)
    if not source[1].size or (file is None and source[1].etag and source[1].etag == target[1].etag):
        return True
    stored = [side for side in (source, target) if not isinstance(side[0], Local)]
    if not stored:
        return checksums.md5(_blocks(source)) == checksums.md5(_blocks(target))
    replies = [_description(session, side) for side in stored]
    for one in checksums.known():
        values = [reply.header(one.header) for reply in replies if reply is not None and of_whole(reply, (one,))]
        if len(values) == len(stored):
            return values[0] == (values[1] if file is None else one.text(one.of(_blocks(file))))
    if file is None:
        return False
    etag, cut = stored[0][1].etag, spans(file[1].size)
    if is_md5(etag):
        return checksums.md5(_blocks(file)).hex() == etag
    if not etag.endswith(f"-{len(cut)}"):
        return False
    return checksums.multipart_etag(checksums.md5(_blocks(file, span)).hex() for span in cut) == etag


def _description(session: Session, side: Side) -> Reply | None:
    """Return the reply to HEAD, or None if the object is gone or may not be read."""
    folder, entry = side
    assert not isinstance(folder, Local)
    try:
        return session.store(folder).head(folder.at(folder.folder().place.key + entry.name).place)[1]
    except Refused as error:
        if error.http_status not in (403, 404) or isinstance(error, Hopeless):
            raise
        return None


def _blocks(side: Side, span: Span | None = None) -> Iterator[bytes]:
    with open(Path(str(side[0])) / side[1].name, "rb", buffering=0) as file:
        yield from blocks(file.fileno(), span or Span(1, 0, side[1].size))
