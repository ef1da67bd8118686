"""Extends the object lock of the content files that a backup reuses, because a retention counts from the upload.

Files are locked somewhat beyond the backup's own retention, up to a midnight, so that most backups need no request for
the files of their predecessor. The manifest gets that date last, and thereby records that all its files have it.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, time, timedelta
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.errors import CommandFailed, NotFoundError, S3ResponseError
from anvil.s3.protocol import content_md5
from anvil_durability.backup.content.stored_blobs import listed_blobs, stored_blobs
from anvil_durability.backup.manifest import Manifest, blob_file, completion_times, manifest_file, read_manifest
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget
from anvil_durability.backup.targets.locations import open_store
from anvil_durability.backup.targets.s3 import OUTAGE_SECONDS
from control.backup_destination import BackupDestination

_AHEAD: Final = 0.25
"""The share of the retention period by which files are locked for longer than the backup needs."""
_THREADS: Final = 16
_BATCH_FILES: Final = 1000
_MIDNIGHT: Final = time()


class _Lock(NamedTuple):
    mode: str
    until: datetime


def extend_locks(place: BackupDestination, target: BackupTarget, manifest: Manifest) -> str | None:
    """Lock a backup's content for at least as long as its manifest. Return a message if that fails."""
    if place.is_local:
        return None
    store = open_store(place)
    store.connection.outage_seconds = OUTAGE_SECONDS
    try:
        _LockedPlace(store, place, target).extend(manifest)
    except (CommandFailed, BackupFailed) as error:
        return (
            f"Files that this backup reuses in {place.text} can be deleted before it, because their object lock "
            f"cannot be extended: {str(error).rstrip('.')}. Allow the key s3:PutObjectRetention, and back up again."
        )
    finally:
        store.connection.close_all()
    return None


class _LockedPlace:
    def __init__(self, store: S3Client, place: BackupDestination, target: BackupTarget) -> None:
        self._store = store
        self._place = place
        self._target = target

    def extend(self, manifest: Manifest) -> None:
        needed = self._lock_of(manifest_file(manifest.id))
        if needed is None:
            return
        earlier = {name: end for name, end in completion_times(self._target).items() if name != manifest.id}
        previous = max(earlier, default=None)
        lock = self._lock_of(manifest_file(previous)) if previous else None
        if previous and lock and lock.until >= needed.until and lock.until.time() == _MIDNIGHT:
            files = self._files(manifest, read_manifest(self._target, previous), earlier[previous])
        else:
            day = needed.until + (needed.until - datetime.now(UTC)) * _AHEAD + timedelta(days=1)
            lock, files = needed._replace(until=datetime.combine(day, _MIDNIGHT, UTC)), self._files(manifest)
        extend = partial(self._extend_file, needed._replace(until=lock.until))
        with ThreadPoolExecutor(_THREADS) as threads:
            while batch := list(islice(files, _BATCH_FILES)):
                list(threads.map(extend, batch))
        extend(manifest_file(manifest.id))

    def _files(self, manifest: Manifest, locked: Manifest | None = None, locked_at: float = 0.0) -> Iterator[str]:
        """Yield a backup's content files, except those of the backup `locked` that have not been replaced since."""
        done = (blob_id for blob_id, _ in (listed_blobs(self._target, locked.blobs) if locked else ()))
        next_done = next(done, None)
        for blob in stored_blobs(self._target, manifest.blobs):
            while next_done is not None and next_done < blob.id:
                next_done = next(done, None)
            if blob.modified is not None and (blob.id != next_done or blob.modified > locked_at):
                yield blob_file(blob.id)

    def _extend_file(self, lock: _Lock, name: str) -> None:
        try:
            self._set_lock(name, lock)
        except S3ResponseError:  # Stores refuse to shorten a retention, and to change its mode.
            present = self._lock_of(name)
            if present is None or (present.mode == lock.mode and present.until < lock.until):
                raise
            if present.until < lock.until:
                self._set_lock(name, lock._replace(mode=present.mode))

    def _set_lock(self, name: str, lock: _Lock) -> None:
        body = (
            f'<Retention xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Mode>{lock.mode}</Mode>'
            f"<RetainUntilDate>{lock.until:%Y-%m-%dT%H:%M:%SZ}</RetainUntilDate></Retention>"
        ).encode()
        path = f"/{self._path(name)}"
        self._store.connection.request("PUT", path, {"retention": ""}, headers=content_md5(body), body=body)

    def _lock_of(self, name: str) -> _Lock | None:
        """Return a file's retention, or None if it has none or the key may not read it."""
        with suppress(NotFoundError):
            _, reply = self._store.head(self._path(name))
            if until := reply.header("x-amz-object-lock-retain-until-date"):
                return _Lock(reply.header("x-amz-object-lock-mode"), datetime.fromisoformat(until).astimezone(UTC))
        return None

    def _path(self, name: str) -> ObjectPath:
        return ObjectPath(self._place.bucket, self._place.folder + name)
