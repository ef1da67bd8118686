"""Copies or moves one file or object. A move deletes its source only after the copy has been verified."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from anvil.s3.client import StoredObject, as_path
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError, UsageError
from anvil.s3.protocol import LINK_HEADER
from anvil_cli.commands.batch_delete import remove_object
from anvil_cli.content_types import content_type_of
from anvil_cli.mounts import refuse_mounted_folder, refuse_mounted_object, wait_for_later_date
from anvil_cli.names import escape_unprintable, validate_key
from anvil_cli.overlap import refuse_overlap, refuse_same_object, version_headers
from anvil_cli.s3.locations import LocalLocation, Location, RemoteLocation
from anvil_cli.session import CommandSession
from anvil_cli.transfers.local_files import DownloadFolder, sync_to_disk
from anvil_cli.transfers.object_copy import ObjectCopier
from anvil_cli.transfers.pipeline import PrefetchedTask
from anvil_cli.transfers.upload import UploadResult
from anvil_cli.tree_diff import TreeEntry

TransferTask = Callable[[], None]
_PREFETCH_BYTES: Final = 64 << 10
"""A download up to this size fits into a socket's buffer, so it can be requested before it is read."""
_SOURCE_CHANGED: Final = "it was kept because it changed while it was copied: run the command again"


class Copier:
    def __init__(
        self, session: CommandSession, *, moves: bool, dry_run: bool, content_type: str, copies_tags: bool
    ) -> None:
        self.session, self.moves, self.dry_run = session, moves, dry_run
        self.content_type, self.copies_tags = content_type, copies_tags
        self.has_failed = False
        self.on_copied: Callable[[TreeEntry, UploadResult | None], None] = lambda source, written: None
        """Receives each source as it was copied, and the new object, or None after a download."""

    def check(self, source: Location, target: Location) -> None:
        """Raise `UsageError` if the command does not support this combination of source and target."""
        if isinstance(target, RemoteLocation) and not target.place.bucket:
            raise UsageError(f"{escape_unprintable(str(target))} names no bucket")
        if isinstance(source, RemoteLocation) and not source.place.bucket:
            raise UsageError(f"{escape_unprintable(str(source))} names no bucket")
        if isinstance(source, LocalLocation) and isinstance(target, LocalLocation):
            raise UsageError("both are on this machine: one of the two must be s3://BUCKET/KEY or ALIAS:BUCKET/KEY")
        if isinstance(target, LocalLocation) and self.content_type:
            raise UsageError("--content-type cannot be stored with a file: leave it out")
        for location in (source, target):
            if isinstance(location, RemoteLocation):
                self.session.store(location)  # Resolve the endpoint and its credentials before threads need them.

    def check_folders(self, source: Location, target: Location, *, deletes: bool) -> None:
        if isinstance(source, RemoteLocation) and isinstance(target, RemoteLocation):
            refuse_overlap(self.session, source, target, deletes=deletes)
        elif deletes:
            self._check_mount(refuse_mounted_folder, source, target)

    def _check_mount(self, check: Callable[..., None], source: Location, target: Location) -> None:
        for local, remote in ((source, target), (target, source)):
            if isinstance(local, LocalLocation) and isinstance(remote, RemoteLocation):
                check(self.session.store(remote), local.path, remote, uploads=local is source)

    def target_resolver(self, target: Location, *, deletes: bool) -> Callable[[str], Location]:
        """Return a function that gives the target for a name below the source."""
        if isinstance(target, RemoteLocation):
            return partial(join_location, target)
        destination = DownloadFolder(target.path, creates_folders=not self.dry_run, follows_links=not deletes)
        return lambda name: LocalLocation(destination.path(name))

    def task(
        self, source: Location, entry: TreeEntry, place: Callable[[], Location], *, to_disk: bool = False
    ) -> TransferTask:
        """Return the task that copies `source` to `place()`, reports the result, and raises only `FatalError`."""
        task = partial(self._copy, source, entry, place)
        if self.dry_run:
            return task
        self.session.output.expect(entry.size)
        may_prefetch = to_disk and not self.moves and not self.session.at
        if may_prefetch and isinstance(source, RemoteLocation) and 0 < entry.size <= _PREFETCH_BYTES:
            found = StoredObject(source.place.key, entry.size, entry.modified, entry.etag)
            return PrefetchedTask(partial(self.session.downloader(source).prefetch_small, source.place, found), task)
        return task

    @contextmanager
    def reporting(self, source: Location) -> Iterator[None]:
        """Report an error as a failure of `source`, unless it concerns the whole command."""
        try:
            yield
        except FatalError, BrokenPipeError:
            raise
        except (OSError, CommandFailed) as error:
            self.has_failed = True
            # Windows file systems reject `:` and other characters.
            is_invalid_name = isinstance(error, OSError) and error.errno == errno.EINVAL
            reason: object = (
                "the disk does not allow this name: copy it alone, with another" if is_invalid_name else error
            )
            if isinstance(error, S3ResponseError) and error.http_status == 412:
                reason = f"it changed while it was copied ({error}): run the command again"
            self.session.output.failure(str(source), reason)

    def _copy(self, source: Location, entry: TreeEntry, place: Callable[[], Location]) -> None:
        output = self.session.output
        with self.reporting(source):
            target = place()
            if isinstance(target, RemoteLocation):
                validate_key(target.place.key)
                if isinstance(source, RemoteLocation):
                    refuse_same_object(self.session, source, target, moves=self.moves)
            if self.moves:
                self._check_mount(refuse_mounted_object, source, target)
            size, line = entry.size, f"{escape_unprintable(str(source))} -> {escape_unprintable(str(target))}"
            names = {"source": str(source), "target": str(target)}
            if self.dry_run:
                output.result(f"would {'move' if self.moves else 'copy'} {line}", **names, size=size, status="planned")
                return
            if isinstance(target, RemoteLocation) and not self.session.store(target).preserves_key(target.place):
                raise CommandFailed(
                    f"this store would keep it as {escape_unprintable(as_path(target.place.key))}, "
                    "which can be another object: "
                    "rename it, or exclude it"
                )
            if isinstance(source, LocalLocation):
                assert isinstance(target, RemoteLocation)
                self._from_file(source.path, entry, target)
            else:
                size = self._from_object(source, entry, target)
            output.done(line, **names, size=size, status="done")

    def _from_file(self, path: str, entry: TreeEntry, target: RemoteLocation) -> None:
        headers = {"content-type": self.content_type or content_type_of(path)}
        uploader, advance = self.session.uploader(target, sends_md5=self.moves), self.session.output.advance
        if not entry.size and _is_special(path):
            if self.moves:
                raise CommandFailed("a pipe or device cannot be moved: use `anvil cp`")
            with open(path, "rb") as stream:
                uploader.stream(stream, target.place, headers, advance)
            return
        written, fingerprint = uploader.file(path, target.place, headers, advance)
        self.on_copied(entry, written)
        if self.moves:
            self._verify(target, written)
            if not fingerprint.is_current():
                raise CommandFailed(_SOURCE_CHANGED)
            with _deleting_source(target):
                Path(path).unlink()

    def _from_object(self, source: RemoteLocation, entry: TreeEntry, target: Location) -> int:
        """Copy or move an object to a local or remote target, and return its size in bytes."""
        found, description = StoredObject(source.place.key, entry.size, entry.modified, entry.etag), None
        if self.moves or entry.may_be_link:
            current, description = self._describe(source)
            found = current._replace(modified=found.modified) if current.etag == found.etag else current
        written = None
        if isinstance(target, RemoteLocation):
            written = self._relay(source, target).copy(source.place, found, target.place, description)
            if self.moves:
                self._verify(target, written)
        else:
            if self.moves and description is not None:
                wait_for_later_date(target.path, description)
            self._download(source, found, target.path)
        self.on_copied(entry._replace(size=found.size, modified=found.modified, etag=found.etag), written)
        if self.moves:
            assert description is not None
            self._remove_source(source, description, target)
        return found.size

    def _describe(self, source: RemoteLocation) -> tuple[StoredObject, BufferedResponse]:
        try:
            return self.session.store(source).head(source.place)
        except NotFoundError as error:
            raise CommandFailed("it was deleted meanwhile, or is a link to a missing object") from error

    def _relay(self, source: RemoteLocation, target: RemoteLocation) -> ObjectCopier:
        output = self.session.output
        return ObjectCopier(
            self.session.store(source),
            self.session.uploader(target, sends_md5=self.moves),
            output.advance,
            lambda text: output.notice(f"{escape_unprintable(str(source))}: {text}"),
            self.content_type,
            self.copies_tags,
            self.moves,
        )

    def _download(self, source: RemoteLocation, found: StoredObject, path: str) -> None:
        downloader, advance = self.session.downloader(source), self.session.output.advance
        if source.place.key.endswith("/") and not found.size:  # This is a folder marker.
            Path(path).mkdir(exist_ok=True)
        elif not _is_special(path):
            downloader.file(source.place, found, path, advance, is_only_copy=self.moves)
        elif self.moves:
            raise CommandFailed(
                f"{escape_unprintable(path)} is a pipe or device, so the copy cannot be verified: use `anvil cp`"
            )
        else:
            with Path(path).open("wb") as output:
                downloader.print(source.place, found, output)
            advance(found.size)
        if self.moves:
            sync_to_disk(path)

    def _verify(self, target: RemoteLocation, written: UploadResult) -> None:
        """Raise `CommandFailed` unless the target has the size and ETag that were just written.

        If reading the target is denied, an ETag in the response to the write counts as proof.
        """
        try:
            found = self.session.store(target).find(target.place)
        except S3ResponseError as error:
            if error.http_status == 403 and written.etag and not isinstance(error, FatalError):
                return
            raise
        is_marker = found is not None and not written.size and target.place.key.endswith("/")
        if not is_marker and (found is None or (found.size, found.etag) != written):
            raise CommandFailed(
                f"it was kept because {escape_unprintable(str(target))} is not the copy that was just written"
            )

    def _remove_source(self, source: RemoteLocation, copied: BufferedResponse, target: Location) -> None:
        """Delete the source of a move if it is unchanged.

        It is checked again first, because MinIO and Garage ignore conditions on deletes.
        """
        store = self.session.store(source)
        found, description = self._describe(source)
        if version_headers(description) != version_headers(copied):
            raise CommandFailed(_SOURCE_CHANGED)
        if description.header(LINK_HEADER) and (link := store.listed(source.place)) and not link.size:
            found = link  # HEAD describes the link's target, but the condition applies to the link.
        with _deleting_source(target):
            remove_object(store, source.place, "" if source.place.key.endswith("/") and not found.size else found.etag)


@contextmanager
def _deleting_source(target: Location) -> Iterator[None]:
    """Say that the copy exists if the last step of a move fails."""
    try:
        yield
    except FatalError:
        raise
    except (OSError, S3ResponseError) as error:
        raise CommandFailed(
            f"it was copied to {escape_unprintable(str(target))}, but deleting it failed: {error}"
        ) from error


def join_location(folder: Location, name: str, version: str = "") -> Location:
    if isinstance(folder, LocalLocation):
        return LocalLocation(os.path.join(folder.path, name))  # noqa: PTH118 - pathlib would normalize the name
    return folder.at(folder.folder().place.key + name, version)


def _is_special(path: str) -> bool:
    """Return whether this is a pipe or a device, such as /dev/null, which must never be replaced."""
    try:
        mode = os.stat(path).st_mode  # noqa: PTH116 - pathlib takes longer than the call
    except OSError:  # Opening the file reports any error other than a missing file.
        return False
    return not stat.S_ISREG(mode) and not stat.S_ISDIR(mode)
