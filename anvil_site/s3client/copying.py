"""`cp`, `mv` and `sync`: what goes where, and one after the other or side by side."""

from __future__ import annotations

import errno
import mimetypes
import os
import stat
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial
from itertools import chain
from pathlib import Path, PurePath
from typing import Final

from anvil_site.s3client.comparison import Entry, is_newer, pairs
from anvil_site.s3client.contents import same_content
from anvil_site.s3client.failures import CommandFailed, Hopeless, UsageMistaken
from anvil_site.s3client.names import key_of, shown
from anvil_site.s3client.patterns import Chosen
from anvil_site.s3client.places import STREAM, Local, Location, Remote
from anvil_site.s3client.removal import remove
from anvil_site.s3client.session import Session
from anvil_site.s3client.store import DELETED_AT_ONCE, StoredObject
from anvil_site.s3client.transfers.local_files import Destination
from anvil_site.s3client.transfers.pipeline import Foreseen
from anvil_site.s3client.transfers.relay import relay

Task = Callable[[], None]
_FORESEEN_BYTES: Final = 64 << 10
"""Of downloads that arrive whether they are read or not: a socket holds so much."""
_BOTH_HERE: Final = "both are on this machine: one of the two must be s3://BUCKET/KEY or ALIAS:BUCKET/KEY"


@dataclass(frozen=True, slots=True)
class Copying:
    session: Session
    moves: bool = False
    dry_run: bool = False
    content_type: str = ""

    def named(self, sources: Sequence[str], target_text: str, *, recursive: bool, chosen: Chosen) -> Iterator[Task]:
        """Of `cp` and `mv`. Raises `CommandFailed` before anything is done where a name is wrong."""
        if STREAM in (*sources, target_text):
            return self._stream(sources, target_text)
        target = self.session.location(target_text)
        if isinstance(target, Remote) and not target.place.bucket:
            raise UsageMistaken(f"{target_text!r} names no bucket")
        found = [self.session.location(source) for source in sources]
        if isinstance(target, Local) and any(isinstance(source, Local) for source in found):
            raise UsageMistaken(_BOTH_HERE)
        if recursive:
            return chain.from_iterable(self._tree(source, target, chosen) for source in found)
        names = [PurePath(str(source)).name for source in found]
        if len(set(names)) < len(names):
            raise UsageMistaken("two of the sources have one name, and would become one: copy them one by one")
        into_folder = len(found) > 1 or _is_folder(target, target_text)
        return iter([self._single(source, target, into_folder=into_folder) for source in found])

    def synchronised(
        self, source: Location, target: Location, chosen: Chosen, *, delete: bool, by_content: bool
    ) -> Iterator[Task]:
        """What `target` has not yet or has older; with `delete` also what only `target` has."""
        self._refuse_overlap(source, target)
        incomplete: list[str] = []

        def left_out(text: str, is_fault: bool) -> None:
            incomplete.extend([text] * is_fault)
            self.session.output.left_out(text, is_fault)

        entries = self.session.entries(source, left_out)
        first = next(entries, None)
        if first is None and delete:
            raise CommandFailed(f"{shown(str(source))} has nothing: --delete would empty {shown(str(target))}")
        there = self.session.entries(target, lambda text, is_fault: None) if _exists(target) else iter(())
        place = self._placing(target)
        surplus: list[str] = []
        for pair in pairs(chain((first,) if first else (), entries), there):
            name = pair.name
            if not chosen(name):
                continue
            if pair.source is None:
                if delete and not incomplete:  # what could not be read may be what seems to be gone
                    surplus.append(name)
                    if len(surplus) == DELETED_AT_ONCE:
                        yield partial(self._remove, target, surplus)
                        surplus = []
            elif pair.target is None or (
                not same_content(self.session, (source, pair.source), (target, pair.target))
                if by_content
                else is_newer(pair.source, pair.target)
            ):
                yield self._one_of_many(_below(source, name), pair.source, target, partial(place, name))
        if surplus:
            yield partial(self._remove, target, surplus)
        if delete and incomplete:
            self.session.output.notice("not all of the source could be read: what may be there was not removed")

    def _tree(self, source: Location, target: Location, chosen: Chosen) -> Iterator[Task]:
        if isinstance(source, Local) and not Path(source.path).is_dir():
            yield self._single(source, target, into_folder=_is_folder(target, str(target)))
            return
        self._refuse_overlap(source, target)
        place = self._placing(target)
        found = False
        for entry in self.session.entries(source, self.session.output.left_out):
            found = True
            if chosen(entry.name):
                yield self._one_of_many(_below(source, entry.name), entry, target, partial(place, entry.name))
        if not found and isinstance(source, Remote):
            yield self._single(source, target, into_folder=_is_folder(target, str(target)))

    def _single(self, source: Location, target: Location, *, into_folder: bool) -> Task:
        if isinstance(source, Local):
            path = Path(source.path)
            if path.is_dir():
                raise UsageMistaken(f"{shown(source.path)} is a folder: add -r")
            try:
                status = path.stat()
            except OSError as error:
                raise CommandFailed(f"{shown(source.path)} cannot be read: {error.strerror}") from error
            entry = Entry(path.name, status.st_size, status.st_mtime)
        else:
            source, found = self.session.find(source)
            entry = Entry(found.key.rpartition("/")[2], found.size, found.modified, found.etag)
        if into_folder:
            return self._task(source, entry, partial(self._placing(target), entry.name))
        return self._task(source, entry, partial(self._in_its_folder, target))

    def _in_its_folder(self, target: Location) -> Location:
        if isinstance(target, Local) and not self.dry_run:
            Path(target.path).parent.mkdir(parents=True, exist_ok=True)
        return target

    def _one_of_many(self, source: Location, entry: Entry, folder: Location, place: Callable[[], Location]) -> Task:
        task = self._task(source, entry, place)
        if isinstance(source, Local) or isinstance(folder, Remote) or self.moves or self.dry_run:
            return task
        if entry.size > _FORESEEN_BYTES or entry.name.endswith("/"):
            return task
        found = StoredObject(source.place.key, entry.size, entry.modified, entry.etag)
        return Foreseen(partial(self.session.downloader(source).ask_for_small, source.place, found), task)

    def _task(self, source: Location, entry: Entry, place: Callable[[], Location]) -> Task:
        if not self.dry_run:
            self.session.output.expect(entry.size)
        return partial(self._copy, source, entry, place)

    def _copy(self, source: Location, entry: Entry, place: Callable[[], Location]) -> None:
        """Reports what became of it; raises only `Hopeless`."""
        output = self.session.output
        try:
            target = place()
            if self._is_one(source, target):  # a move would lose it
                raise CommandFailed("this is both source and target")
            fields = {"source": str(source), "target": str(target), "size": entry.size}
            line = f"{shown(str(source))} -> {shown(str(target))}"
            if self.dry_run:
                output.result(f"would {'move' if self.moves else 'copy'} {line}", **fields, status="planned")
                return
            self._transfer(source, entry, target)
            if self.moves:
                if isinstance(source, Local):
                    Path(source.path).unlink()
                else:
                    self.session.store(source).delete(source.place)
            output.done(line, **fields, status="done")
        except (Hopeless, BrokenPipeError):  # of the network or of who reads the output, not of this file
            raise
        except OSError as error:
            is_unfit = error.errno == errno.EINVAL  # of Windows' disks, for `:` and others
            reason = "the disk does not allow this name: copy it alone, with another" if is_unfit else error
            output.failure(str(source), reason)
        except CommandFailed as error:
            output.failure(str(source), error)

    def _placing(self, target: Location) -> Callable[[str], Location]:
        """Where what has a name below the source goes."""
        if isinstance(target, Remote):
            folder = target.folder()
            return lambda name: folder.at(folder.place.key + name)
        destination = Destination(target.path, makes=not self.dry_run)
        return lambda name: Local(destination.path(name))

    def _transfer(self, source: Location, entry: Entry, target: Location) -> None:
        advance = self.session.output.advance
        if isinstance(source, Local):
            assert isinstance(target, Remote)
            key_of(target.place.key)
            headers = {"content-type": self.content_type or _content_type(source.path)}
            self.session.uploader(target).file(source.path, target.place, headers, advance)
            return
        found = StoredObject(source.place.key, entry.size, entry.modified, entry.etag)
        if isinstance(target, Remote):
            uploader = self.session.uploader(target)
            relay(self.session.store(source), source.place, found, uploader, target.place, advance=advance)
        elif source.place.key.endswith("/") and not entry.size:
            return  # an empty object that stands for a folder, which is there by now
        else:
            downloader = self.session.downloader(source)
            if _is_special(target.path):
                with Path(target.path).open("wb") as output:
                    downloader.print(source.place, found, output)
                advance(found.size)
            else:
                downloader.file(source.place, found, target.path, advance)

    def _stream(self, sources: Sequence[str], target_text: str) -> Iterator[Task]:
        """Done here and now, in the thread that hears of interruptions."""
        if len(sources) != 1 or self.moves or (sources[0] == STREAM) == (target_text == STREAM):
            raise UsageMistaken("`-` stands for standard input or output: write `cp - s3://BUCKET/KEY` or the reverse")
        if self.dry_run:
            raise UsageMistaken("--dry-run has nothing to tell of `-`")
        if target_text == STREAM:
            named, found = self.session.find(self.session.object_named(sources[0]))
            self.session.downloader(named).print(named.place, found, sys.stdout.buffer)
            sys.stdout.buffer.flush()
            return iter(())
        target = self.session.object_named(target_text)
        headers = {"content-type": self.content_type or _content_type(target.place.key)}
        advance = self.session.output.advance
        self.session.uploader(target).stream(sys.stdin.buffer, target.place, headers, advance)
        return iter(())

    def _remove(self, target: Location, names: Sequence[str]) -> None:
        if isinstance(target, Remote):
            folder = target.folder()
            remove(self.session, folder, [folder.place.key + name for name in names], dry_run=self.dry_run)
            return
        for name in names:
            path = os.path.join(target.path, name)  # noqa: PTH118 - a name that the folder's listing gave
            try:
                if not self.dry_run:
                    Path(path).unlink()
            except OSError as error:
                self.session.output.failure(path, error)
                continue
            what, status = ("would remove", "planned") if self.dry_run else ("removed", "removed")
            self.session.output.done(f"{what} {shown(path)}", name=path, status=status)

    def _is_one(self, source: Location, target: Location) -> bool:
        if isinstance(source, Local) or isinstance(target, Local):
            return False
        return source.place == target.place and self._share_endpoint(source, target)

    def _share_endpoint(self, one: Remote, other: Remote) -> bool:
        """Also under two aliases."""
        first, second = (self.session.store(each).connection.endpoint.url for each in (one, other))
        return first == second

    def _refuse_overlap(self, source: Location, target: Location) -> None:
        """What is written would be read again, and moved objects would be lost."""
        if isinstance(source, Local) and isinstance(target, Local):
            raise UsageMistaken(_BOTH_HERE)
        if isinstance(source, Local) and not Path(source.path).is_dir():
            raise CommandFailed(f"{shown(source.path)} is no folder")
        if isinstance(source, Remote) and isinstance(target, Remote):
            one, other = source.folder().place, target.folder().place
            if (
                self._share_endpoint(source, target)
                and one.bucket == other.bucket
                and (one.key.startswith(other.key) or other.key.startswith(one.key))
            ):
                raise UsageMistaken(f"{shown(str(source))} and {shown(str(target))} overlap")


def _below(source: Location, name: str) -> Location:
    if isinstance(source, Local):
        return Local(os.path.join(source.path, name))  # noqa: PTH118 - pathlib would drop what may not be dropped
    folder = source.folder()
    return folder.at(folder.place.key + name)


def _is_folder(target: Location, text: str) -> bool:
    if isinstance(target, Remote):
        return not target.place.key or target.place.key.endswith("/")
    return text.endswith("/") or Path(target.path).is_dir()


def _exists(target: Location) -> bool:
    return isinstance(target, Remote) or Path(target.path).exists()


def _is_special(path: str) -> bool:
    """A pipe or a device, such as /dev/null: written to, never replaced."""
    try:
        mode = os.stat(path).st_mode  # noqa: PTH116 - pathlib takes longer than the call
    except OSError:  # if it is more than a missing file, writing says so
        return False
    return not stat.S_ISREG(mode) and not stat.S_ISDIR(mode)


def _content_type(name: str) -> str:
    return _type_of_ending(os.path.splitext(name)[1])  # noqa: PTH122 - pathlib takes ten times as long


@lru_cache(maxsize=1000)
def _type_of_ending(ending: str) -> str:
    kind, encoding = mimetypes.guess_type(f"file{ending}", strict=False)
    if encoding:
        return "application/gzip" if encoding == "gzip" else "application/octet-stream"
    return kind or "application/octet-stream"
