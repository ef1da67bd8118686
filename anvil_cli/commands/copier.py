"""Copies or moves one file or object. A move deletes its source only after the copy has been verified."""

from __future__ import annotations

import errno
import mimetypes
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from pathlib import Path
from typing import Final

from anvil.s3.connection import Reply
from anvil.s3.errors import CommandFailed, Hopeless, NotThere, Refused, UsageMistaken
from anvil_cli.commands.batch_delete import remove_object
from anvil_cli.names import as_path, key_of, shown
from anvil_cli.overlap import refuse_overlap, refuse_same_object, version_of
from anvil_cli.s3.client import LINK_HEADER, StoredObject
from anvil_cli.s3.locations import Local, Location, Remote
from anvil_cli.session import Session
from anvil_cli.transfers.local_files import Destination, sync_to_disk
from anvil_cli.transfers.object_copy import Relay
from anvil_cli.transfers.pipeline import Foreseen
from anvil_cli.transfers.upload import Written
from anvil_cli.tree_diff import Entry

Task = Callable[[], None]
_FORESEEN_BYTES: Final = 64 << 10
"""A download up to this size fits into a socket's buffer, so it can be requested before it is read."""
_SOURCE_CHANGED: Final = "it was kept because it changed while it was copied: run the command again"


@dataclass(slots=True)
class Copier:
    session: Session
    moves: bool = False
    dry_run: bool = False
    content_type: str = ""
    copies_tags: bool = True
    has_failed: bool = False

    def check(self, source: Location, target: Location) -> None:
        """Raise `UsageMistaken` if the command does not support this combination of source and target."""
        if isinstance(target, Remote) and not target.place.bucket:
            raise UsageMistaken(f"{shown(str(target))} names no bucket")
        if isinstance(source, Remote) and not source.place.bucket:
            raise UsageMistaken(f"{shown(str(source))} names no bucket")
        if isinstance(source, Local) and isinstance(target, Local):
            raise UsageMistaken("both are on this machine: one of the two must be s3://BUCKET/KEY or ALIAS:BUCKET/KEY")
        if isinstance(target, Local) and self.content_type:
            raise UsageMistaken("--content-type cannot be stored with a file: leave it out")
        for location in (source, target):
            if isinstance(location, Remote):
                self.session.store(location)  # Resolve the endpoint and its credentials before threads need them.

    def check_folders(self, source: Location, target: Location, *, deletes: bool) -> None:
        if isinstance(source, Remote) and isinstance(target, Remote):
            refuse_overlap(self.session, source, target, deletes=deletes)

    def placing(self, target: Location, *, deletes: bool) -> Callable[[str], Location]:
        """Return a function that gives the target for a name below the source."""
        if isinstance(target, Remote):
            return partial(below, target)
        destination = Destination(target.path, makes=not self.dry_run, follows_links=not deletes)
        return lambda name: Local(destination.path(name))

    def task(self, source: Location, entry: Entry, place: Callable[[], Location], *, to_disk: bool = False) -> Task:
        """Return the task that copies `source` to `place()`, reports the result, and raises only `Hopeless`."""
        task = partial(self._copy, source, entry, place)
        if self.dry_run:
            return task
        self.session.output.expect(entry.size)
        if to_disk and isinstance(source, Remote) and not self.moves and 0 < entry.size <= _FORESEEN_BYTES:
            found = StoredObject(source.place.key, entry.size, entry.modified, entry.etag)
            return Foreseen(partial(self.session.downloader(source).ask_for_small, source.place, found), task)
        return task

    @contextmanager
    def reporting(self, source: Location) -> Iterator[None]:
        """Report an error as a failure of `source`, unless it concerns the whole command."""
        try:
            yield
        except (Hopeless, BrokenPipeError):
            raise
        except (OSError, CommandFailed) as error:
            self.has_failed = True
            # Windows file systems reject `:` and other characters.
            is_unfit = isinstance(error, OSError) and error.errno == errno.EINVAL
            reason: object = "the disk does not allow this name: copy it alone, with another" if is_unfit else error
            if isinstance(error, Refused) and error.http_status == 412:
                reason = f"it changed while it was copied ({error}): run the command again"
            self.session.output.failure(str(source), reason)

    def _copy(self, source: Location, entry: Entry, place: Callable[[], Location]) -> None:
        output = self.session.output
        with self.reporting(source):
            target = place()
            if isinstance(target, Remote):
                key_of(target.place.key)
                if isinstance(source, Remote):
                    refuse_same_object(self.session, source, target, moves=self.moves)
            size, line = entry.size, f"{shown(str(source))} -> {shown(str(target))}"
            names = {"source": str(source), "target": str(target)}
            if self.dry_run:
                output.result(f"would {'move' if self.moves else 'copy'} {line}", **names, size=size, status="planned")
                return
            if isinstance(target, Remote) and not self.session.store(target).keeps_key(target.place):
                raise CommandFailed(
                    f"this store would keep it as {shown(as_path(target.place.key))}, which can be another object: "
                    "rename it, or exclude it"
                )
            if isinstance(source, Local):
                assert isinstance(target, Remote)
                self._from_file(source.path, entry, target)
            else:
                size = self._from_object(source, entry, target)
            output.done(line, **names, size=size, status="done")

    def _from_file(self, path: str, entry: Entry, target: Remote) -> None:
        headers = {"content-type": self.content_type or content_type_of(path)}
        uploader, advance = self.session.uploader(target, sends_md5=self.moves), self.session.output.advance
        if not entry.size and _is_special(path):
            if self.moves:
                raise CommandFailed("a pipe or device cannot be moved: use `anvil cp`")
            with open(path, "rb") as stream:
                uploader.stream(stream, target.place, headers, advance)
            return
        written, fingerprint = uploader.file(path, target.place, headers, advance)
        if self.moves:
            self._verify(target, written)
            if not fingerprint.is_current():
                raise CommandFailed(_SOURCE_CHANGED)
            Path(path).unlink()

    def _from_object(self, source: Remote, entry: Entry, target: Location) -> int:
        """Return the size of the copy."""
        found, description = StoredObject(source.place.key, entry.size, entry.modified, entry.etag), None
        if self.moves or entry.may_be_link:
            current, description = self._describe(source)
            found = replace(current, modified=found.modified) if current.etag == found.etag else current
        if isinstance(target, Remote):
            written = self._relay(source, target).copy(source.place, found, target.place, description)
            if self.moves:
                self._verify(target, written)
        else:
            self._download(source, found, target.path)
        if self.moves:
            assert description is not None
            self._remove_source(source, description)
        return found.size

    def _describe(self, source: Remote) -> tuple[StoredObject, Reply]:
        try:
            return self.session.store(source).head(source.place)
        except NotThere as error:
            raise CommandFailed("it was deleted meanwhile, or is a link to a missing object") from error

    def _relay(self, source: Remote, target: Remote) -> Relay:
        output = self.session.output
        return Relay(
            self.session.store(source),
            self.session.uploader(target, sends_md5=self.moves),
            output.advance,
            lambda text: output.notice(f"{shown(str(source))}: {text}"),
            self.content_type,
            self.copies_tags,
            self.moves,
        )

    def _download(self, source: Remote, found: StoredObject, path: str) -> None:
        downloader, advance = self.session.downloader(source), self.session.output.advance
        if source.place.key.endswith("/") and not found.size:  # This is a folder marker.
            Path(path).mkdir(exist_ok=True)
        elif not _is_special(path):
            downloader.file(source.place, found, path, advance, is_only_copy=self.moves)
        elif self.moves:
            raise CommandFailed(f"{shown(path)} is a pipe or device, so the copy cannot be verified: use `anvil cp`")
        else:
            with Path(path).open("wb") as output:
                downloader.print(source.place, found, output)
            advance(found.size)
        if self.moves:
            sync_to_disk(path)

    def _verify(self, target: Remote, written: Written) -> None:
        """Check that the target is the object that was written. Without read permission, the reply must suffice."""
        try:
            found = self.session.store(target).find(target.place)
        except Refused as error:
            if error.http_status == 403 and written.etag and not isinstance(error, Hopeless):
                return
            raise
        is_marker = found is not None and not written.size and target.place.key.endswith("/")
        if not is_marker and (found is None or (found.size, found.etag) != written):
            raise CommandFailed(f"it was kept because {shown(str(target))} is not the copy that was just written")

    def _remove_source(self, source: Remote, copied: Reply) -> None:
        """Delete the source of a move if it is unchanged.

        It is checked again first, because MinIO and Garage ignore conditions on deletes.
        """
        store = self.session.store(source)
        found, description = self._describe(source)
        if version_of(description) != version_of(copied):
            raise CommandFailed(_SOURCE_CHANGED)
        if description.header(LINK_HEADER) and (link := store.listed(source.place)) and not link.size:
            found = link  # HEAD describes the link's target, but the condition applies to the link.
        remove_object(store, source.place, "" if source.place.key.endswith("/") and not found.size else found.etag)


def below(folder: Location, name: str) -> Location:
    if isinstance(folder, Local):
        return Local(os.path.join(folder.path, name))  # noqa: PTH118 - pathlib would normalize the name
    return folder.at(folder.folder().place.key + name)


def content_type_of(name: str) -> str:
    return _type_of_extension(os.path.splitext(name)[1])  # noqa: PTH122 - pathlib takes ten times as long


@lru_cache(maxsize=1000)
def _type_of_extension(extension: str) -> str:
    kind, encoding = mimetypes.guess_type(f"file{extension}", strict=False)
    if encoding:
        return "application/gzip" if encoding == "gzip" else "application/octet-stream"
    return kind or "application/octet-stream"


def _is_special(path: str) -> bool:
    """Return whether this is a pipe or a device, such as /dev/null, which must never be replaced."""
    try:
        mode = os.stat(path).st_mode  # noqa: PTH116 - pathlib takes longer than the call
    except OSError:  # Opening the file reports any error other than a missing file.
        return False
    return not stat.S_ISREG(mode) and not stat.S_ISDIR(mode)
