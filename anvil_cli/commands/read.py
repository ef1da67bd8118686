"""The read-only commands: `ls`, `cat`, `find` and `share`."""

from __future__ import annotations

import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from datetime import datetime
from itertools import chain

from anvil.s3.client import ListedPrefix, StoredObject
from anvil.s3.errors import CommandFailed, UsageError
from anvil.s3.protocol import Version
from anvil_cli.names import escape_unprintable
from anvil_cli.output import iso_time, readable_size
from anvil_cli.patterns import NameFilter, matches_file_name
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession


def ls(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    requested = (
        session.parse_bucket(arguments.place) if arguments.versions or session.at else session.remote(arguments.place)
    )
    if not requested.place.bucket:
        for name, created in session.store(requested).buckets():
            found = RemoteLocation(requested.alias, requested.place._replace(bucket=name))
            session.output.result(
                f"{_local_time(created)}  {'':>10}  {escape_unprintable(name)}/",
                name=str(found),
                created=iso_time(created),
            )
        return
    is_empty = True
    entries: Iterator[StoredObject | Version | ListedPrefix]
    if arguments.versions:
        entries = _list_versions(session, requested, recursive=arguments.recursive)
    elif session.at:
        entries = _list_past(session, requested, session.at, recursive=arguments.recursive)
    else:
        entries = _list_entries(session, requested, recursive=arguments.recursive)
    for entry in entries:
        is_empty = False
        start = len(requested.place.key.rpartition("/")[0]) + 1 if "/" in requested.place.key else 0
        if isinstance(entry, ListedPrefix):
            line = f"{'':16}  {'':>10}  {escape_unprintable(entry.prefix[start:])}"
            session.output.result(line, name=str(requested.at(entry.prefix)), folder=True)
        elif isinstance(entry, Version):
            _print_version(session, requested.at(entry.key), entry, entry.key[start:])
        else:
            _print_object(session, requested.at(entry.key), entry, escape_unprintable(entry.key[start:]))
    if is_empty and requested.place.key:
        raise CommandFailed(f"there is nothing at {escape_unprintable(str(requested))}")


def _list_entries(
    session: CommandSession, requested: RemoteLocation, *, recursive: bool
) -> Iterator[StoredObject | ListedPrefix]:
    """Yield the object with this name, if any, followed by the contents of the folder with this name."""
    store, delimiter = session.store(requested), "" if recursive else "/"
    if (
        requested.place.key
        and not requested.place.key.endswith("/")
        and (found := store.find(requested.place)) is not None
    ):
        yield found
    yield from store.entries(requested.folder().place, delimiter=delimiter)


def _list_past(
    session: CommandSession, requested: RemoteLocation, moment: datetime, *, recursive: bool
) -> Iterator[StoredObject | ListedPrefix]:
    store, folder = session.store(requested), requested.folder().place
    past = session.past(requested, moment)
    named = past.versions(store.versions_of_key(requested.place) if requested.place != folder else ())
    below = past.versions(store.versions_below(folder)) if recursive else past.folder_entries()
    for each in chain(named, below):
        yield (
            StoredObject(each.key, each.size, each.modified.timestamp(), each.etag)
            if isinstance(each, Version)
            else each
        )
    past.report_erased_keys()


def _list_versions(
    session: CommandSession, requested: RemoteLocation, *, recursive: bool
) -> Iterator[Version | ListedPrefix]:
    """Yield the versions of the object with this name, followed by those in the folder with this name."""
    store, key = session.store(requested), requested.place.key
    if key and not key.endswith("/"):
        similar = store.versions(requested.place, delimiter="/")
        yield from (entry for entry in similar if isinstance(entry, Version) and entry.key == key)
    yield from store.versions(requested.folder().place, delimiter="" if recursive else "/")


def cat(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for text in arguments.places:
        named, found = session.find(session.parse_object(text))
        session.downloader(named).print(named.place, found, sys.stdout.buffer)
    sys.stdout.buffer.flush()


def find(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    requested = session.parse_bucket(arguments.place)
    now, start = time.time(), len(requested.folder().place.key)
    for entry in _list_entries(session, requested, recursive=True):
        if not isinstance(entry, StoredObject) or not name_filter(entry.key[start:] or entry.key):
            continue
        age = now - entry.modified
        if (
            (arguments.name is None or matches_file_name(entry.key, arguments.name))
            and (arguments.larger is None or entry.size > arguments.larger)
            and (arguments.smaller is None or entry.size < arguments.smaller)
            and (arguments.newer is None or age < arguments.newer)
            and (arguments.older is None or age > arguments.older)
        ):
            found = requested.at(entry.key)
            fields = {"name": str(found), "size": entry.size, "modified": iso_time(entry.modified), "etag": entry.etag}
            session.output.result(escape_unprintable(str(found)), **fields)


def share(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    """Print a presigned URL for downloading or uploading an object without an account."""
    requested = session.parse_object(arguments.place)
    if not arguments.upload:
        requested, _ = session.find(requested)
    connection = session.store(requested).connection
    method = "PUT" if arguments.upload else "GET"
    if (url := connection.presigned_url(method, f"/{requested.place}", int(arguments.expires))) is None:
        raise UsageError(f"there is no credential for {connection.endpoint.url}, and a URL needs one to be signed")
    session.output.result(url, name=str(requested), url=url, method=method, expires_seconds=int(arguments.expires))


def _print_object(session: CommandSession, found: RemoteLocation, entry: StoredObject, name: str) -> None:
    line = f"{_local_time(entry.modified)}  {readable_size(entry.size):>10}  {name}"
    moment = iso_time(entry.modified)
    session.output.result(line, name=str(found), size=entry.size, modified=moment, etag=entry.etag)


def _print_version(session: CommandSession, found: RemoteLocation, entry: Version, name: str) -> None:
    modified, version_id = entry.modified.timestamp(), entry.id or "null"
    size = "deleted" if entry.is_marker else readable_size(entry.size)
    line = f"{_local_time(modified)}  {size:>10}  {version_id:<36}  {'latest' if entry.is_latest else '':6}  {name}"
    session.output.result(
        escape_unprintable(line),
        name=str(found),
        size=entry.size,
        modified=iso_time(modified),
        etag=entry.etag,
        version_id=version_id,
        latest=entry.is_latest,
        delete_marker=entry.is_marker,
    )


def _local_time(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds))
