"""The read-only commands: `ls`, `cat`, `du`, `find`, `diff` and `share`."""

from __future__ import annotations

import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from datetime import UTC, datetime

from anvil.s3.errors import CommandFailed, UsageMistaken
from anvil_cli.commands.content_compare import Side, followed, same_content
from anvil_cli.names import shown
from anvil_cli.output import readable_size
from anvil_cli.patterns import Chosen
from anvil_cli.s3.client import Folder, StoredObject
from anvil_cli.s3.locations import Remote
from anvil_cli.session import Session
from anvil_cli.tree_diff import pairs

DIFFERENT = 1


def ls(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    asked = session.remote(arguments.place)
    if not asked.place.bucket:
        for name, made in session.store(asked).buckets():
            found = Remote(asked.alias, asked.place._replace(bucket=name))
            session.output.result(f"{_day(made)}  {'':>10}  {shown(name)}/", name=str(found), created=_moment(made))
        return
    is_empty = True
    for entry in _listed(session, asked, recursive=arguments.recursive):
        is_empty = False
        start = len(asked.place.key.rpartition("/")[0]) + 1 if "/" in asked.place.key else 0
        if isinstance(entry, Folder):
            line = f"{'':16}  {'':>10}  {shown(entry.prefix[start:])}"
            session.output.result(line, name=str(asked.at(entry.prefix)), folder=True)
        else:
            _print_object(session, asked.at(entry.key), entry, shown(entry.key[start:]))
    if is_empty and asked.place.key:
        raise CommandFailed(f"there is nothing at {shown(str(asked))}")


def _listed(session: Session, asked: Remote, *, recursive: bool) -> Iterator[StoredObject | Folder]:
    """Yield the object with this name, if any, followed by the contents of the folder with this name."""
    store, delimiter = session.store(asked), "" if recursive else "/"
    if asked.place.key and not asked.place.key.endswith("/") and (found := store.find(asked.place)) is not None:
        yield found
    yield from store.entries(asked.folder().place, delimiter=delimiter)


def cat(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    for text in arguments.places:
        named, found = session.find(session.object_named(text))
        session.downloader(named).print(named.place, found, sys.stdout.buffer)
    sys.stdout.buffer.flush()


def du(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    for text in arguments.places:
        asked = _bucket_named(session, text)
        count = size = 0
        for entry in _listed(session, asked, recursive=True):
            if isinstance(entry, StoredObject):
                count, size = count + 1, size + entry.size
        line = f"{readable_size(size):>10}  {count:>9} objects  {shown(str(asked))}"
        session.output.result(line, name=str(asked), size=size, objects=count)


def find(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    asked = _bucket_named(session, arguments.place)
    now, start = time.time(), len(asked.folder().place.key)
    for entry in _listed(session, asked, recursive=True):
        if not isinstance(entry, StoredObject) or not chosen(entry.key[start:] or entry.key):
            continue
        age = now - entry.modified
        if (
            (arguments.larger is None or entry.size > arguments.larger)
            and (arguments.smaller is None or entry.size < arguments.smaller)
            and (arguments.newer is None or age < arguments.newer)
            and (arguments.older is None or age > arguments.older)
        ):
            found = asked.at(entry.key)
            fields = {"name": str(found), "size": entry.size, "modified": _moment(entry.modified), "etag": entry.etag}
            session.output.result(shown(str(found)), **fields)


def diff(session: Session, arguments: Namespace, chosen: Chosen) -> int:
    """Print the differences between two folders. Like diff(1), return exit status 1 if there are any."""
    from anvil_cli.spool import Spool  # noqa: PLC0415 - the other commands need no database

    first, second = (session.location(text) for text in (arguments.source, arguments.target))
    status = 0
    with Spool() as firsts, Spool() as seconds:
        firsts.extend(session.entries(first, chosen))
        seconds.extend(session.entries(second, chosen))
        for pair in pairs(firsts, seconds):
            if not chosen(pair.name):
                continue
            if pair.source is None or pair.target is None:
                difference = "only second" if pair.source is None else "only first"
            else:
                difference = _difference(session, (first, pair.source), (second, pair.target), arguments.checksum)
            if difference:
                status = DIFFERENT
                session.output.result(f"{difference:<12} {shown(pair.name)}", name=pair.name, difference=difference)
    return status


def _difference(session: Session, first: Side, second: Side, by_content: bool) -> str:
    if by_content or first[1].size != second[1].size:
        first, second = ((side[0], followed(session, side) or side[1]) for side in (first, second))
    if first[1].size != second[1].size:
        return "size"
    return "content" if by_content and not same_content(session, first, second) else ""


def share(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    """Print a presigned URL for downloading or uploading an object without an account."""
    asked = session.object_named(arguments.place)
    if not arguments.upload:
        asked, _ = session.find(asked)
    connection = session.store(asked).connection
    method = "PUT" if arguments.upload else "GET"
    if (url := connection.presigned_url(method, f"/{asked.place}", int(arguments.expires))) is None:
        raise UsageMistaken(f"there is no credential for {connection.endpoint.url}, and a URL needs one to be signed")
    session.output.result(url, name=str(asked), url=url, method=method, expires_seconds=int(arguments.expires))


def _bucket_named(session: Session, text: str) -> Remote:
    asked = session.remote(text)
    if not asked.place.bucket:
        raise UsageMistaken(f"{text!r} names no bucket: write s3://BUCKET")
    return asked


def _print_object(session: Session, found: Remote, entry: StoredObject, name: str) -> None:
    line = f"{_day(entry.modified)}  {readable_size(entry.size):>10}  {name}"
    moment = _moment(entry.modified)
    session.output.result(line, name=str(found), size=entry.size, modified=moment, etag=entry.etag)


def _day(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds))


def _moment(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat().replace("+00:00", "Z")
