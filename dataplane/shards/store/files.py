"""Creates, publishes, reads and deletes the shard files of one store directory, with blocking I/O.

A shard is written under a temporary name, synced and renamed into place, and then its directory is synced.
`layout.py` defines the paths. If it was built, `publish.c` finishes the shards of one drive with fewer flushes.

Writes and deletions go through the store's open directory, so they never reach a drive that has taken its place.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from uuid import UUID

from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.runtime.failpoints import any_armed, hit
from dataplane.runtime.sized_cache import SizedCache
from dataplane.runtime.tracebacks import drop_tracebacks
from dataplane.shards.native_publish import MAX_BUFFERS, PublishStep, WholeShard, native_directory_sync, native_publish
from dataplane.shards.native_read import cached_open, cached_read
from dataplane.shards.store.directory_sync import DirectoryChange, DirectorySync
from dataplane.shards.store.durable_directory import sync_path
from dataplane.shards.store.file_systems import device_of
from dataplane.shards.store.file_writes import start_writeback, write_all
from dataplane.shards.store.identity import NotAStore, read_identity
from dataplane.shards.store.inodes import count_inodes
from dataplane.shards.store.layout import TEMPORARY_DIRECTORY, shard_path, temporary_path
from dataplane.shards.store.pinned_directory import PinnedDirectory, StorePin
from dataplane.telemetry import metrics
from dataplane.transport.base import (
    BatchPublisher,
    Buffer,
    Extent,
    PendingShard,
    ShardFailure,
    ShardMissing,
    ShardUnreadable,
    StoreFailed,
    StoreFull,
    StoreReadOnly,
    StoreSpace,
)

RESERVE_BYTES = 64 << 20
"""The space reserved on every store, because a completely full file system may not even allow deletes."""

UNCHECKED_BYTES = 1 << 20
"""The maximum shard size that is written without a new free space check, unless the store is nearly full."""

NEARLY_FULL_BYTES = 4 << 30
"""The free space below which every write is checked. Unchecked ones take less between two probes of the store."""

_HEADROOM_BYTES = 32 << 20
"""The most free space that a store reports while its last inodes are kept for compaction. It then counts as full."""

WRITEBACK_BYTES = 2 << 20
"""The number of bytes after which writeback of a growing shard is started, to shorten its final sync."""

KNOWN_DIRECTORIES_BYTES = 3 << 20

_PUBLISH_FAILPOINTS = frozenset(
    {"shards.opened", "shards.appended", "shards.synced", "shards.renamed", "shards.published"}
)
"""The failpoints that the native code would bypass. It is disabled while any of them is armed."""

_READ_FAILPOINTS = frozenset({"shards.read"})

_UNREADABLE = frozenset({errno.EIO, errno.EUCLEAN, errno.EBADMSG, errno.EISDIR, errno.ENOTDIR, errno.ELOOP})
"""The read errors that indicate one damaged file: a bad sector, a file system checksum or a wrong file type."""


class StoreDirectory:
    """The directory of one store. It is thread-safe, and its methods may block."""

    def __init__(
        self,
        number: int,
        path: Path,
        store_id: str,
        *,
        reserve_bytes: int = RESERVE_BYTES,
        reserve_by_device: Mapping[int, int] | None = None,
        native: bool = True,
    ) -> None:
        """Create a handle for the store whose `store.json` has `store_id`. Another drive at `path` is not written to.

        `native` enables the native code of `publish.c`, if it was built. `reserve_by_device` overrides
        `reserve_bytes` while the store is on a device that it shares with other data.
        """
        self._number = number
        self._path = path
        self._id = store_id
        self.pin = StorePin(path, store_id)
        self._min_reserve_bytes = reserve_bytes
        self._reserve_by_device = reserve_by_device or {}
        self._native = native
        self.is_nearly_full = False
        """Whether the last probe found few free bytes or inodes."""
        self._sync = DirectorySync()
        self._known: SizedCache[bool] = SizedCache(KNOWN_DIRECTORIES_BYTES)

    @property
    def number(self) -> int:
        return self._number

    @property
    def path(self) -> Path:
        return self._path

    def device(self) -> int:
        """Return the store's device number, or a unique negative number if the directory is unavailable."""
        try:
            return self.pin.current().device
        except OSError:
            return -1 - self._number

    @property
    def _reserve_bytes(self) -> int:
        """The space to leave free. It is not cached, because another drive may be mounted while the node runs."""
        if not self._reserve_by_device:
            return self._min_reserve_bytes
        return self._reserve_by_device.get(self.device(), self._min_reserve_bytes)

    def space(self) -> StoreSpace:
        """Return the store's capacity and free space. Raises `StoreFailed` if it is missing, replaced or read-only."""
        with self._translate_errors("look at", "the store"):
            self.verify_identity()
            found = os.statvfs(self._path)
            total_bytes, device = found.f_blocks * found.f_frsize, device_of(self._path)
            if found.f_flag & os.ST_RDONLY:
                raise StoreReadOnly(f"store {self._number}: {self._path} is mounted read-only", total_bytes, device)
            temporary = self._path / TEMPORARY_DIRECTORY
            if not os.access(temporary, os.W_OK | os.X_OK):
                raise StoreReadOnly(f"store {self._number}: {temporary} cannot be written", total_bytes, device)
            inodes = count_inodes(temporary, found)
        available, reserve = found.f_bavail * found.f_frsize, self._reserve_bytes
        free, kept = max(0, available - reserve), min(available, reserve)
        self.is_nearly_full = free < NEARLY_FULL_BYTES or (inodes is not None and inodes.is_scarce)
        if inodes is None:
            return StoreSpace(total_bytes, free, kept, device)
        # Bytes are of no use without inodes. Placement, status, alerts and other nodes all go by the bytes.
        if not inodes.for_uploads:
            free = min(free, total_bytes // 100, _HEADROOM_BYTES) if inodes.allows_shards else 0
        return StoreSpace(total_bytes, free, kept if inodes.allows_rows else 0, device, inodes.for_uploads)

    def verify_identity(self) -> None:
        """Raise `StoreFailed` if the store is missing or another store is in its place."""
        try:
            identity = read_identity(self._path)
        except NotAStore as error:
            self.pin.release()
            raise StoreFailed(f"store {self._number}: {error}") from error
        if identity.id != self._id:
            self.pin.release()
            raise StoreFailed(f"store {self._number}: {self._path} is the store {identity.id}, not {self._id}")

    def create(
        self, blob_id: UUID, index: int, expected_bytes: int, *, replacing: bool = False, whole: bool = False
    ) -> PendingFile:
        with self._translate_errors("create", f"{blob_id}.{index}"):
            if expected_bytes > UNCHECKED_BYTES or self.is_nearly_full:
                self.require_space(expected_bytes)
            pending = PendingFile(self, blob_id, index, replacing=replacing)
            if not whole:
                pending.open()
            return pending

    def together(self) -> BatchPublisher | None:
        usable = self._native and native_publish() is not None and not any_armed(_PUBLISH_FAILPOINTS)
        return publish_batch if usable else None

    def require_space(self, needed_bytes: int) -> None:
        """Raise `StoreFull` if `needed_bytes` would use up the reserve. It can also raise OSError."""
        found = os.statvfs(self._path)
        if found.f_bavail * found.f_frsize - self._reserve_bytes < needed_bytes:
            raise StoreFull(f"store {self._number}: no room for {needed_bytes} more bytes of a shard")
        inodes = count_inodes(self.temporary_directory, found) if needed_bytes else None  # An open shard has its inode.
        if inodes is not None and not inodes.allows_shards:
            raise StoreFull(f"store {self._number}: only {inodes.free} inodes are free, and they are reserved")

    def open(self, blob_id: UUID, index: int) -> ShardFile:
        """Open a shard for reading.

        Raises `ShardMissing` (only if the store is present), `ShardUnreadable` or `StoreFailed`.
        """
        with self._verify_store_if_missing(), self._translate_errors("open", f"{blob_id}.{index}"):
            return ShardFile(self, blob_id, index)

    @property
    def temporary_directory(self) -> Path:
        return self._path / TEMPORARY_DIRECTORY

    def path_of(self, blob_id: UUID, index: int) -> str:
        """Return the path of a shard's file, whether or not it exists. This never blocks."""
        return shard_path(str(self._path), blob_id, index)

    def cached(self, blob_id: UUID, index: int, extents: Sequence[Extent]) -> bytes | None:
        """Return the joined extents of a shard if all are in the page cache, or None. This never blocks or raises."""
        read = cached_read()
        if read is None:
            return None
        try:
            hit("shards.read")
        except OSError:
            return None
        return read(os.fsencode(self.path_of(blob_id, index)), extents)

    def open_cached(self, blob_id: UUID, index: int, extents: Sequence[Extent]) -> ShardFile | None:
        """Open a shard if the extents are in the page cache, or return None. This never blocks or raises."""
        opener, path = cached_open(), os.fsencode(self.path_of(blob_id, index))
        if opener is None or not self._native or any_armed(_READ_FAILPOINTS):
            return None
        descriptors = [opener(path, offset, length) for offset, length in extents]
        kept = descriptors.pop() if descriptors and min(descriptors) >= 0 else -1
        for descriptor in descriptors:
            if descriptor >= 0:
                os.close(descriptor)
        return ShardFile(self, blob_id, index, kept) if kept >= 0 else None

    def length(self, blob_id: UUID, index: int) -> int:
        """Return the size of a shard's file. Raises the same errors as `open`."""
        with self._verify_store_if_missing(), self._translate_errors("open", f"{blob_id}.{index}"):
            found = os.lstat(shard_path(str(self._path), blob_id, index))
        if not stat.S_ISREG(found.st_mode):
            raise ShardUnreadable(f"store {self._number}: {blob_id}.{index} in {self._path} is not a file")
        return found.st_size

    def delete(self, shards: Sequence[tuple[UUID, int]]) -> list[ShardFailure | None]:
        """Unlink the shards and then sync each of their directories once. Return each shard's failure, or None."""
        errors: dict[int, OSError] = {}
        places_in: dict[str, list[int]] = defaultdict(list)
        with contextlib.ExitStack() as stack:
            opened: dict[str, int] = {}
            directory: PinnedDirectory | None = None
            for place, shard in enumerate(shards):
                try:
                    hit("shards.delete")
                    directory = directory or self.pin.current()
                    leaf, name = os.path.split(shard_path(directory.address, *shard))
                    if leaf not in opened:  # Only a descriptor from before the change learns of a lost write.
                        opened[leaf] = os.open(leaf, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
                        stack.callback(os.close, opened[leaf])
                    os.unlink(name, dir_fd=opened[leaf])
                    hit("shards.unlinked")
                    places_in[leaf].append(place)
                except OSError as error:
                    errors[place] = drop_tracebacks(error)
            numbers = self._sync_directories(tuple(opened[leaf] for leaf in places_in))
        for places, number in zip(places_in.values(), numbers, strict=True):
            if number:
                errors |= dict.fromkeys(places, OSError(number, os.strerror(number)))
        return [
            self._delete_failure(shard, errors[place]) if place in errors else None
            for place, shard in enumerate(shards)
        ]

    def _sync_directories(self, descriptors: tuple[int, ...]) -> list[int]:
        """Sync open directories, and return the errno of each or 0. Concurrent syncs share a commit of the journal."""
        if self._native and len(descriptors) > 1 and (sync := native_directory_sync()) is not None:
            return sync(descriptors)
        numbers = [0] * len(descriptors)
        for place, descriptor in enumerate(descriptors):
            try:
                os.fsync(descriptor)
            except OSError as error:
                numbers[place] = error.errno or errno.EIO
        return numbers

    def _delete_failure(self, shard: tuple[UUID, int], error: OSError) -> ShardFailure | None:
        if not isinstance(error, FileNotFoundError):
            return self.failure("delete", f"{shard[0]}.{shard[1]}", error)
        try:
            self.space()  # Either the shard or the whole store is missing. Only the second needs a retry.
        except ShardFailure as failure:
            return drop_tracebacks(failure)
        return None

    def publish(self, temporary: str, final: str, *, replacing: bool = False) -> None:
        """Rename a temporary file to its final path and sync the directory."""
        leaf = os.path.dirname(final)
        if replacing and os.path.isdir(final) and not os.path.islink(final):
            # A file cannot be renamed over a directory. Move it to the temporary area, where it will expire.
            os.rename(final, f"{temporary}.displaced")
        self.ensure_directory(leaf)
        try:
            self._rename(temporary, final)
        except OSError as error:
            if error.errno not in {errno.ENOENT, errno.EXDEV}:
                raise
            # The leaf was removed or the drive was replaced, so create it again.
            self._invalidate_directory(leaf)
            self.ensure_directory(leaf)
            self._rename(temporary, final)

    def _rename(self, temporary: str, final: str) -> None:
        leaf, name = os.path.split(final)
        with self._sync.changing(leaf) as change:
            os.rename(temporary, name, dst_dir_fd=change.descriptor)
            hit("shards.renamed")
            change.sync()

    def ensure_directory(self, leaf: str) -> None:
        """Create a leaf directory and its parent if needed, and ensure that both are durable."""
        if self._known.get(leaf):
            return
        parent = os.path.dirname(leaf)
        for directory in (parent, leaf):
            above, name = os.path.split(directory)
            with self._sync.changing(above) as change:
                with contextlib.suppress(FileExistsError):
                    os.mkdir(name, 0o700, dir_fd=change.descriptor)
                hit("shards.directory_made")
                self._sync_new(directory, change)
        self._known.put(leaf, True)

    @staticmethod
    def _sync_new(directory: str, change: DirectoryChange) -> None:
        try:
            change.sync()
        except OSError:
            # Remove the directory if it is empty. Otherwise a later successful sync would make it appear durable.
            with contextlib.suppress(OSError):
                os.rmdir(directory)
            raise

    def _invalidate_directory(self, leaf: str) -> None:
        self._sync.forget(leaf)
        self._known.remove(leaf)

    @contextlib.contextmanager
    def _verify_store_if_missing(self) -> Iterator[None]:
        """Convert `ShardMissing` to `StoreFailed` if the store itself is absent, as with an empty mount point."""
        try:
            yield
        except ShardMissing:
            self.verify_identity()
            raise

    @contextlib.contextmanager
    def _translate_errors(self, action: str, what: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise self.failure(action, what, error) from error

    def failure(self, action: str, what: str, error: OSError) -> ShardFailure:
        """Return the `ShardFailure` that corresponds to an OSError."""
        message = f"store {self._number}: cannot {action} {what} in {self._path}: {error.strerror or error}"
        if error.errno in {errno.ENOSPC, errno.EDQUOT}:
            return StoreFull(message)
        if error.errno == errno.ENOENT and action == "open":
            return ShardMissing(message)
        if error.errno not in {errno.ENOENT, errno.ENODEV}:
            metrics.STORE_ERRORS.labels(self._number, "io").inc()
        if error.errno in _UNREADABLE and action in {"open", "read"}:
            return ShardUnreadable(message)
        return StoreFailed(message)


class PendingFile:
    """A shard file that is being written. Only one thread may use it at a time."""

    def __init__(self, store: StoreDirectory, blob_id: UUID, index: int, *, replacing: bool) -> None:
        """Touch no file yet. With `replacing`, an existing shard remains unless the new file is renamed over it."""
        self._store = store
        self._replacing = replacing
        self._name = f"{blob_id}.{index}"
        self._shard = blob_id, index
        self._directory: PinnedDirectory | None = None
        self._final = self._temporary = ""
        self._position = SHARD_HEADER_BYTES
        self._written_back = 0
        self._renamed = False
        self._descriptor = -1

    def _locate(self) -> None:
        """Choose the directory at the first call. Raises OSError if the store, or that directory, has left its path."""
        if self._directory is None:
            self._directory = self._store.pin.current()
            self._final = shard_path(self._directory.address, *self._shard)
            self._temporary = temporary_path(self._directory.address, *self._shard)
        elif not self._directory.is_in_place():
            raise OSError(errno.ENODEV, "the store was unmounted or replaced during the write")

    def open(self) -> None:
        """Create the temporary file unless it is already open. Whole-shard writes can skip this. Raises OSError."""
        if self._descriptor < 0:
            self._locate()
            self._descriptor = os.open(self._temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            hit("shards.opened")

    def append(self, buffers: Sequence[Buffer]) -> None:
        try:
            self.open()
            self._position += write_all(self._descriptor, buffers, self._position)
            hit("shards.appended")
            self._write_back()
        except OSError as error:
            raise self._store.failure("write", self._name, error) from error

    def publish(self, header: bytes, buffers: Sequence[Buffer] = ()) -> None:
        if self._position > SHARD_HEADER_BYTES and buffers:
            self.append(buffers)
            buffers = ()
        try:
            if self._descriptor >= 0:
                self._locate()
            self.open()
            # A shard of one frame takes one call.
            write_all(self._descriptor, [header, *buffers], 0)
            os.fdatasync(self._descriptor)
            hit("shards.synced")
            self._close()
            self._rename_into_place()
            hit("shards.published")
        except OSError as error:
            raise self._store.failure("publish", self._name, error) from error

    def _rename_into_place(self) -> None:
        self._renamed = True
        self._store.publish(self._temporary, self._final, replacing=self._replacing)
        self._sync_name_on_fuse()

    def _sync_name_on_fuse(self) -> None:
        """Sync the file again where syncing its directory may have had no effect. See `sync_name`."""
        if self._directory is not None and self._directory.is_fuse:
            sync_path(self._final)

    def prepare(self, header: bytes, buffers: Sequence[Buffer]) -> WholeShard:
        """Return the arguments for `publish.c`, whose outcome must be passed to `settle`. Raises `ShardFailure`."""
        try:
            self._locate()
            leaf, name = os.path.split(self._final)
            self._store.ensure_directory(leaf)
            if self._position > SHARD_HEADER_BYTES:
                # The position stays, because `publish` repeats this step if the native call declines.
                write_all(self._descriptor, buffers, self._position)
                buffers = ()
        except OSError as error:
            raise self._store.failure("publish", self._name, error) from error
        return os.fsencode(self._temporary), os.fsencode(leaf), os.fsencode(name), (header, *buffers), self._descriptor

    def settle(self, failed: int, error_number: int) -> None:
        """Handle the outcome of a native write, in which `failed` is the `PublishStep` at which it stopped.

        Raises `ShardFailure` if the shard is not durable.
        """
        self._renamed = failed in {PublishStep.DONE, PublishStep.SYNC_NAME}
        try:
            self._close()
            if failed == PublishStep.DONE:
                self._sync_name_on_fuse()
                return
            if failed != PublishStep.NAME:
                raise OSError(error_number, os.strerror(error_number))
            # The data is durable, but the name is taken or the directory has been removed.
            self._rename_into_place()
        except OSError as error:
            raise self._store.failure(
                "create" if failed == PublishStep.CREATE else "publish", self._name, error
            ) from error

    def _write_back(self) -> None:
        is_due = self._position - self._written_back >= WRITEBACK_BYTES
        if is_due or self._store.is_nearly_full:
            # Concurrent writers each had enough space when they began, but together they may run out.
            self._store.require_space(0)
        if is_due:
            start_writeback(self._descriptor, self._written_back, self._position - self._written_back)
            self._written_back = self._position

    def discard(self) -> None:
        self.abandon()
        # If this writer never reached the rename, a file with the final name may belong to a repair.
        if self._renamed and not self._replacing:
            _unlink_if_possible(self._final)

    def abandon(self) -> None:
        self._close()
        _unlink_if_possible(self._temporary)

    def _close(self) -> None:
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            os.close(descriptor)


def publish_batch(
    pending: Mapping[int, PendingShard], headers: Mapping[int, bytes], frames: Mapping[int, Sequence[Buffer]]
) -> dict[int, ShardFailure] | None:
    """Publish several shards in one native call. See `BatchPublisher` for the result."""
    native = native_publish()
    files = {index: shard for index, shard in pending.items() if isinstance(shard, PendingFile)}
    if native is None or len(files) < len(pending) or any(len(parts) >= MAX_BUFFERS for parts in frames.values()):
        return None
    try:
        hit("shards.native")
    except OSError:
        return None
    failures: dict[int, ShardFailure] = {}
    prepared: dict[int, WholeShard] = {}
    for index, file in files.items():
        try:
            prepared[index] = file.prepare(headers[index], frames.get(index, ()))
        except ShardFailure as failure:
            failures[index] = drop_tracebacks(failure)
    outcomes = native(tuple(prepared.values()))
    if outcomes is None:
        return None
    for index, (step, error_number) in zip(prepared, outcomes, strict=True):
        try:
            files[index].settle(step, error_number)
        except ShardFailure as failure:
            failures[index] = drop_tracebacks(failure)
    return failures


def _unlink_if_possible(path: str) -> None:
    """Remove a file and ignore errors. The expiry of temporary files and the orphan sweep clean up what remains."""
    with contextlib.suppress(OSError):
        os.unlink(path)


class ShardFile:
    """A published shard that is open for reading. It is thread-safe until it is closed."""

    def __init__(self, store: StoreDirectory, blob_id: UUID, index: int, descriptor: int = -1) -> None:
        """Open the shard, unless its `descriptor` is given."""
        self._store = store
        self._name = f"{blob_id}.{index}"
        self._descriptor = (
            descriptor if descriptor >= 0 else os.open(store.path_of(blob_id, index), os.O_RDONLY | os.O_CLOEXEC)
        )

    def read(self, extents: Sequence[Extent]) -> list[bytes]:
        try:
            hit("shards.read")
            found = [os.pread(self._descriptor, length, offset) for offset, length in extents]
        except OSError as error:
            raise self._store.failure("read", self._name, error) from error
        for (offset, length), data in zip(extents, found, strict=True):
            if len(data) != length:
                raise ShardUnreadable(
                    f"store {self._store.number}: {self._name} is cut short: {len(data)} of {length} bytes at {offset}"
                )
        return found

    def size(self) -> int:
        try:
            return os.fstat(self._descriptor).st_size
        except OSError as error:
            raise self._store.failure("read", self._name, error) from error

    def fileno(self) -> int:
        return self._descriptor

    def forget(self, offset: int = 0, length: int = 0) -> None:
        """Evict a range from the page cache. A `length` of 0 means up to the end of the file.

        The next read then comes from the drive, and data already read does not displace what requests need.
        """
        with contextlib.suppress(OSError):
            os.posix_fadvise(self._descriptor, offset, length, os.POSIX_FADV_DONTNEED)

    def close(self) -> None:
        os.close(self._descriptor)
