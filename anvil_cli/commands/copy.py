"""Maps sources to targets for `cp` and `mv`, and rejects sources that would have the same target."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, pairwise
from pathlib import Path
from typing import Final

from anvil.s3.errors import CommandFailed, UsageError
from anvil_cli.commands.copier import Copier, TransferTask, join_location
from anvil_cli.content_types import content_type_of
from anvil_cli.names import escape_unprintable
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import STREAM, LocalLocation, Location, RemoteLocation
from anvil_cli.session import CommandSession
from anvil_cli.tree_diff import TreeEntry

_INLINE_BYTES: Final = 1 << 20
"""The size up to which a single file is copied without the thread pools, which are slow to load."""


class _Source:
    """One argument of the command: a single file or object, or a folder. Raises `CommandFailed` if it is missing."""

    def __init__(
        self, session: CommandSession, location: Location, name_filter: NameFilter, *, recursive: bool
    ) -> None:
        self.location, self.is_folder = location, False
        entries: Iterator[TreeEntry] = iter(())
        if isinstance(location, LocalLocation):
            self.is_folder = Path(location.path).is_dir()
            if self.is_folder and not recursive:
                raise UsageError(f"{escape_unprintable(location.path)} is a folder: add -r")
            entries = session.entries(location, name_filter)
        elif recursive and (first := next(entries := session.entries(location, name_filter), None)) is not None:
            self.is_folder, entries = True, chain((first,), entries)
        if not self.is_folder:
            entry = self._single(session)
            entries = iter((entry,))
            if not name_filter(entry.name):
                session.output.notice(f"{escape_unprintable(str(location))} is excluded")
        self.entries = (entry for entry in entries if name_filter(entry.name))

    def location_of(self, entry: TreeEntry) -> Location:
        return join_location(self.location, entry.name, entry.version) if self.is_folder else self.location

    def _single(self, session: CommandSession) -> TreeEntry:
        if isinstance(self.location, RemoteLocation):
            if not self.location.place.key:
                raise CommandFailed(
                    f"there is no object to copy in {escape_unprintable(str(self.location))}; a bucket needs -r"
                )
            self.location, found = session.find(self.location, has_recursive_flag=True)
            return TreeEntry(found.key.rpartition("/")[2], found.size, found.modified, found.etag)
        path = Path(self.location.path)
        try:
            status = path.stat()
        except OSError as error:
            raise CommandFailed(f"{escape_unprintable(self.location.path)} cannot be read: {error.strerror}") from error
        return TreeEntry(path.name, status.st_size, status.st_mtime, may_be_link=path.is_symlink())


def copy_all(
    copier: Copier, locations: Sequence[Location], target: Location, name_filter: NameFilter, *, recursive: bool
) -> None:
    """Copy or move all sources to the target. An invalid argument raises `CommandFailed` before any transfer."""
    session = copier.session
    for location in locations:
        copier.check(location, target)
        if recursive:
            copier.check_folders(location, target, deletes=copier.moves)
    sources = [_Source(session, location, name_filter, recursive=recursive) for location in locations]
    if not any(source.is_folder for source in sources):
        _refuse_patterns_for_paths(name_filter)
    place = copier.target_resolver(target, deletes=copier.moves)
    if len(sources) == 1 and not sources[0].is_folder and not _is_folder(target):
        place = partial(_exact_target, target, dry_run=copier.dry_run)

    def task(source: _Source, entry: TreeEntry) -> TransferTask:
        to_disk = isinstance(target, LocalLocation)
        return copier.task(source.location_of(entry), entry, partial(place, entry.name), to_disk=to_disk)

    if len(sources) == 1 and not sources[0].is_folder:
        for entry in sources[0].entries:
            if 0 < entry.size <= _INLINE_BYTES and not copier.moves:
                task(sources[0], entry)()
            else:
                session.run([task(sources[0], entry)])
    elif len(sources) == 1 and not copier.moves:
        session.run(task(sources[0], entry) for entry in sources[0].entries)
    else:
        _run_planned(copier, sources, task)


def _run_planned(
    copier: Copier, sources: Sequence[_Source], task: Callable[[_Source, TreeEntry], TransferTask]
) -> None:
    """List all sources before the first copy, to find two that would get the same name."""
    from anvil_cli.spool import ListingSpool  # noqa: PLC0415 - loads SQLite, which one file does without

    with ListingSpool() as spool:
        for origin, source in enumerate(sources):
            spool.extend(source.entries, origin)
        for (origin, entry), (other_origin, other) in pairwise(spool.with_origins()):
            if entry.name == other.name and not (entry.is_folder_marker and other.is_folder_marker):
                first, second = sources[origin].location_of(entry), sources[other_origin].location_of(other)
                raise UsageError(
                    f"{escape_unprintable(str(first))} and {escape_unprintable(str(second))} would both "
                    f"become {escape_unprintable(entry.name)} in the "
                    "target: copy them to different folders"
                )
        for are_links in (True, False):  # A link must be moved while its target still exists.
            copier.session.run(
                task(sources[origin], entry) for origin, entry in spool.with_origins() if entry.may_be_link == are_links
            )


def copy_stream(copier: Copier, sources: Sequence[str], target_text: str) -> None:
    """Copy from standard input or to standard output, in the thread that receives interrupts."""
    session = copier.session
    if len(sources) != 1 or copier.moves or (sources[0] == STREAM) == (target_text == STREAM):
        raise UsageError("`-` stands for standard input or output: write `cp - s3://BUCKET/KEY` or the reverse")
    if copier.dry_run:
        raise UsageError("--dry-run cannot be used with `-`")
    if target_text == STREAM:
        source = session.parse_object(sources[0])
        copier.check(source, LocalLocation(STREAM))
        named, found = session.find(source)
        session.downloader(named).print(named.place, found, sys.stdout.buffer)
        sys.stdout.buffer.flush()
        return
    target = session.parse_object(target_text)
    if target.place.key.endswith("/"):
        raise UsageError(f"{target_text!r} is a folder, and standard input has no name: write s3://BUCKET/KEY")
    headers = {"content-type": copier.content_type or content_type_of(target.place.key)}
    session.uploader(target).stream(sys.stdin.buffer, target.place, headers, session.output.advance)


def _refuse_patterns_for_paths(name_filter: NameFilter) -> None:
    for rule in name_filter.rules:
        if "/" in rule.pattern.removeprefix("./").removeprefix("**/"):
            raise UsageError(f"{rule} is a path, but no source is a folder: write a pattern for the file's name")


def _exact_target(target: Location, name: str, *, dry_run: bool) -> Location:
    if isinstance(target, LocalLocation) and not dry_run:
        Path(target.path).parent.mkdir(parents=True, exist_ok=True)
    return target


def _is_folder(target: Location) -> bool:
    if isinstance(target, RemoteLocation):
        return not target.place.key or target.place.key.endswith("/")
    return target.path.endswith("/") or Path(target.path).is_dir()
