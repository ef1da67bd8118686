"""Lists a versioned bucket as it was at a past time."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from itertools import groupby
from typing import TypeVar

from anvil.s3.client import BucketConnection, ListedPrefix, S3Client
from anvil.s3.errors import CommandFailed, S3ResponseError
from anvil.s3.past_time import PastTime, UnknownPastError
from anvil.s3.protocol import Version
from anvil.s3.undo import histories
from anvil_cli.s3.locations import RemoteLocation

Result = TypeVar("Result")


def require_history(store: S3Client, bucket: str) -> None:
    """Raise `CommandFailed` if the bucket is known to keep no versions. Readers often may not ask for that setting."""
    try:
        status = store.versioning(bucket)
    except S3ResponseError as error:
        if error.code == "AccessDenied":
            return
        raise
    if not status:
        raise CommandFailed(f"the bucket {bucket} never had versioning, so its past is unknown: leave out --at")


class PastListing:
    """Lists a location at a past time, and reports as a failure whatever lifecycle rules have made unknown."""

    def __init__(
        self, store: S3Client, location: RemoteLocation, moment: datetime, report: Callable[[str, object], None]
    ) -> None:
        self._store, self._location, self._report = store, location, report
        self._folder = location.folder().place
        self._is_folder = location.place == self._folder
        self._objects, self._moment = BucketConnection(store.connection, location.place.bucket), moment
        self._time = PastTime(self._objects, self._folder.key, moment)

    def decisions(
        self,
        listing: Iterable[Version],
        decide: Callable[[Version, Iterable[Version], PastTime], Result | None],
        name_filter: Callable[[str], bool] = bool,
    ) -> Iterator[Result]:
        """Yield what `decide` returns for each selected key's history. Report and skip a key if it is unknown."""
        for current, older in histories(listing):
            self._is_folder |= current.key.startswith(self._folder.key)
            if name_filter(current.key[len(self._folder.key) :] or current.key):
                try:
                    if (result := decide(current, older, self._time_of(current.key))) is not None:
                        yield result
                except UnknownPastError as error:
                    self._report(str(self._location.at(current.key)), error)

    def versions(self, listing: Iterable[Version], name_filter: Callable[[str], bool] = bool) -> Iterator[Version]:
        return self.decisions(listing, lambda current, older, time: time.version_of(current, older), name_filter)

    def folder_entries(self) -> Iterator[Version | ListedPrefix]:
        """Yield the folder's objects, and the subfolders that held any."""
        listing = self._store.versions(self._folder, delimiter="/")
        for folder, entries in groupby(listing, lambda each: each if isinstance(each, ListedPrefix) else None):
            if not isinstance(folder, ListedPrefix):
                yield from self.versions(each for each in entries if isinstance(each, Version))
            elif any(
                self.versions(self._store.versions_below(self._folder._replace(key=folder.prefix), page_size=200))
            ):
                yield folder

    def _time_of(self, key: str) -> PastTime:
        """Return the time for a key in the folder or for the key of its name. A policy may allow only one of them."""
        return self._time if key.startswith(self._folder.key) else PastTime(self._objects, key, self._moment)

    def report_erased_keys(self) -> None:
        """After the listing of a folder, report it if keys can have vanished from it altogether."""
        if self._is_folder and (reason := self._time.incompleteness(self._folder.key)):
            self._report(str(self._location.folder()), reason)
