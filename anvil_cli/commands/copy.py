"""Maps sources to targets for `cp` and `mv`, and rejects sources that would have the same target."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, pairwise
from pathlib import Path

from anvil.s3.errors import CommandFailed, UsageMistaken
from anvil_cli.commands.copier import Copier, Task, below, content_type_of
from anvil_cli.names import shown
from anvil_cli.patterns import Chosen
from anvil_cli.s3.locations import STREAM, Local, Location, Remote
from anvil_cli.session import Session
from anvil_cli.spool import Spool
from anvil_cli.tree_diff import Entry


class _Source:
    """One argument of the command: a single file or object, or a folder. Raises `CommandFailed` if it is missing."""

    def __init__(self, session: Session, location: Location, chosen: Chosen, *, recursive: bool) -> None:
        self.location, self.is_folder = location, False
        entries: Iterator[Entry] = iter(())
        if isinstance(location, Local):
            self.is_folder = Path(location.path).is_dir()
            if self.is_folder and not recursive:
                raise UsageMistaken(f"{shown(location.path)} is a folder: add -r")
            entries = session.entries(location, chosen)
        elif recursive and (first := next(entries := session.entries(location, chosen), None)) is not None:
            self.is_folder, entries = True, chain((first,), entries)
        if not self.is_folder:
            entry = self._single(session)
            entries = iter((entry,))
            if not chosen(entry.name):
                session.output.notice(f"{shown(str(location))} is excluded")
        self.entries = (entry for entry in entries if chosen(entry.name))

    def location_of(self, entry: Entry) -> Location:
        return below(self.location, entry.name) if self.is_folder else self.location

    def _single(self, session: Session) -> Entry:
        if isinstance(self.location, Remote):
            if not self.location.place.key:
                raise CommandFailed(f"there is no object to copy in {shown(str(self.location))}; a bucket needs -r")
            self.location, found = session.find(self.location)
            return Entry(found.key.rpartition("/")[2], found.size, found.modified, found.etag)
        path = Path(self.location.path)
        try:
            status = path.stat()
        except OSError as error:
            raise CommandFailed(f"{shown(self.location.path)} cannot be read: {error.strerror}") from error
        return Entry(path.name, status.st_size, status.st_mtime, may_be_link=path.is_symlink())


def copy_all(
    copier: Copier, locations: Sequence[Location], target: Location, chosen: Chosen, *, recursive: bool
) -> None:
    """Copy or move all sources to the target. An invalid argument raises `CommandFailed` before any transfer."""
    session = copier.session
    for location in locations:
        copier.check(location, target)
        if recursive:
            copier.check_folders(location, target, deletes=copier.moves)
    sources = [_Source(session, location, chosen, recursive=recursive) for location in locations]
    if not any(source.is_folder for source in sources):
        _refuse_patterns_for_paths(chosen)
    place = copier.placing(target, deletes=copier.moves)
    if len(sources) == 1 and not sources[0].is_folder and not _is_folder(target):
        place = partial(_exactly, target, dry_run=copier.dry_run)

    def task(source: _Source, entry: Entry) -> Task:
        to_disk = isinstance(target, Local)
        return copier.task(source.location_of(entry), entry, partial(place, entry.name), to_disk=to_disk)

    if len(sources) == 1 and not (copier.moves and sources[0].is_folder):
        session.run(task(sources[0], entry) for entry in sources[0].entries)
    else:
        _run_planned(copier, sources, task)


def _run_planned(copier: Copier, sources: Sequence[_Source], task: Callable[[_Source, Entry], Task]) -> None:
    """List all sources before the first copy, to find two that would get the same name."""
    with Spool() as spool:
        for origin, source in enumerate(sources):
            spool.extend(source.entries, origin)
        for (origin, entry), (other_origin, other) in pairwise(spool.with_origins()):
            if entry.name == other.name and not (entry.is_folder_marker and other.is_folder_marker):
                first, second = sources[origin].location_of(entry), sources[other_origin].location_of(other)
                raise UsageMistaken(
                    f"{shown(str(first))} and {shown(str(second))} would both become {shown(entry.name)} in the "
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
        raise UsageMistaken("`-` stands for standard input or output: write `cp - s3://BUCKET/KEY` or the reverse")
    if copier.dry_run:
        raise UsageMistaken("--dry-run cannot be used with `-`")
    if target_text == STREAM:
        source = session.object_named(sources[0])
        copier.check(source, Local(STREAM))
        named, found = session.find(source)
        session.downloader(named).print(named.place, found, sys.stdout.buffer)
        sys.stdout.buffer.flush()
        return
    target = session.object_named(target_text)
    if target.place.key.endswith("/"):
        raise UsageMistaken(f"{target_text!r} is a folder, and standard input has no name: write s3://BUCKET/KEY")
    headers = {"content-type": copier.content_type or content_type_of(target.place.key)}
    session.uploader(target).stream(sys.stdin.buffer, target.place, headers, session.output.advance)


def _refuse_patterns_for_paths(chosen: Chosen) -> None:
    for rule in chosen.rules:
        if "/" in rule.pattern.removeprefix("./").removeprefix("**/"):
            raise UsageMistaken(f"{rule} is a path, but no source is a folder: write a pattern for the file's name")


def _exactly(target: Location, name: str, *, dry_run: bool) -> Location:
    if isinstance(target, Local) and not dry_run:
        Path(target.path).parent.mkdir(parents=True, exist_ok=True)
    return target


def _is_folder(target: Location) -> bool:
    if isinstance(target, Remote):
        return not target.place.key or target.place.key.endswith("/")
    return target.path.endswith("/") or Path(target.path).is_dir()
