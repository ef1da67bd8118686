"""The shared state of one command: store connections, worker threads and output."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from anvil.s3.client import BucketConnection, S3Client, StoredObject
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint, endpoint_from_environment, read_aliases
from anvil.s3.errors import CommandFailed, UsageError
from anvil.s3.past_time import PastTime
from anvil.s3.undo import histories
from anvil_cli.names import escape_unprintable, unicode_variants
from anvil_cli.output import CommandOutput
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import (
    ENVIRONMENT_ALIAS,
    LocalLocation,
    Location,
    RemoteLocation,
    parse_location,
    parse_remote,
)
from anvil_cli.s3.past import PastListing, require_history

if TYPE_CHECKING:
    from anvil_cli.transfers.download import Downloader
    from anvil_cli.transfers.local_files import SkipReason, SkipReporter
    from anvil_cli.transfers.upload import Uploader
    from anvil_cli.transfers.workers import TransferPool
    from anvil_cli.tree_diff import TreeEntry


class CommandSession:
    def __init__(
        self,
        environment: Mapping[str, str],
        output: CommandOutput,
        jobs: int,
        profile: str = "",
        endpoint_url: str = "",
    ) -> None:
        """Create a session. `profile` and `endpoint_url` apply to `s3://` locations."""
        self.output = output
        self.at: datetime | None = None
        """The past time at which `find` and `entries` read, or None for the present."""
        self._environment = environment
        self._jobs = jobs
        self._profile = profile
        self._endpoint_url = endpoint_url
        self._stores: dict[str, S3Client] = {}

    @cached_property
    def workers(self) -> TransferPool:
        from anvil_cli.transfers.workers import TransferPool  # noqa: PLC0415 - each command loads what it needs

        return TransferPool(self._jobs)

    @cached_property
    def _aliases(self) -> dict[str, Endpoint]:
        return read_aliases(self._environment)

    @cached_property
    def _upload_state(self) -> Path:
        return Path(self._environment.get("XDG_STATE_HOME") or Path.home() / ".local" / "state") / "anvil" / "uploads"

    @cached_property
    def cache_folder(self) -> Path:
        home = os.path.expanduser("~")  # noqa: PTH111 - pathlib raises an error for a user without a home
        return Path(self._environment.get("XDG_CACHE_HOME") or Path(home, ".cache"), "anvil")

    def location(self, text: str) -> Location:
        return parse_location(text, self._aliases)

    def remote(self, text: str) -> RemoteLocation:
        return parse_remote(text, self._aliases)

    def parse_bucket(self, text: str) -> RemoteLocation:
        """Parse a location that names a bucket, with or without a key."""
        found = self.remote(text)
        if not found.place.bucket:
            raise UsageError(f"{text!r} names no bucket: write s3://BUCKET")
        return found

    def parse_object(self, text: str) -> RemoteLocation:
        found = self.remote(text)
        if not found.place.bucket or not found.place.key:
            raise UsageError(f"{text!r} names no object: write s3://BUCKET/KEY")
        return found

    def store(self, found: RemoteLocation) -> S3Client:
        if found.alias not in self._stores:
            if found.alias == ENVIRONMENT_ALIAS:
                endpoint = endpoint_from_environment(
                    self._environment, self._profile, instance_role=True, url=self._endpoint_url
                )
            else:
                endpoint = self._aliases[found.alias]
            self._stores[found.alias] = S3Client(S3Connection(endpoint))
        return self._stores[found.alias]

    def uploader(self, found: RemoteLocation, *, sends_md5: bool = False) -> Uploader:
        from anvil_cli.transfers.upload import Uploader  # noqa: PLC0415

        return Uploader(self.store(found), self.workers, self._upload_state, sends_md5)

    def downloader(self, found: RemoteLocation) -> Downloader:
        from anvil_cli.transfers.download import Downloader  # noqa: PLC0415

        return Downloader(self.store(found), self.workers)

    def past(self, location: RemoteLocation, moment: datetime) -> PastListing:
        require_history(self.store(location), location.place.bucket)
        return PastListing(self.store(location), location, moment, self.output.failure)

    def find(
        self, requested: RemoteLocation, *, has_recursive_flag: bool = False
    ) -> tuple[RemoteLocation, StoredObject]:
        """Look up an object, also trying other Unicode normalizations of its key. Raises `CommandFailed` if missing."""
        store = self.store(requested)
        for key in (requested.place.key, *unicode_variants(requested.place.key)):
            named = requested.at(key)
            if self.at:
                require_history(store, named.place.bucket)
                time = PastTime(BucketConnection(store.connection, named.place.bucket), key, self.at)
                history = next(histories(store.versions_of_key(named.place)), None)
                if history is None or (version := time.version_of(*history)) is None:
                    continue
                named = requested.at(key, version.id)
            if (found := store.find(named.place)) is not None:
                return named, found
        store.explain_absence(requested.place)
        hint = "patterns go with -r --include" if "*" in requested.place.key else "what is below a folder needs -r"
        if not has_recursive_flag:
            hint = "this command needs the full name of one object, as `anvil find` prints it"
        when = f" as of {self.at.astimezone().isoformat()}" if self.at else ""
        raise CommandFailed(f"there is no object {escape_unprintable(str(requested))}{when}; {hint}")

    def run(self, tasks: Iterable[Callable[[], None]]) -> None:
        """Run the tasks concurrently and wait for them to finish."""

        def counted() -> Iterator[Callable[[], None]]:
            yield from tasks
            self.output.finalize_total()

        self.workers.run(counted())

    def entries(
        self, source: Location, name_filter: NameFilter, report: SkipReporter | None = None
    ) -> Iterator[TreeEntry]:
        """Yield what is below a folder, in no particular order.

        The caller must still apply `name_filter` to each name.
        """
        from anvil_cli.transfers.local_files import walk_files  # noqa: PLC0415
        from anvil_cli.tree_diff import TreeEntry  # noqa: PLC0415

        if isinstance(source, LocalLocation):
            yield from walk_files(source.path, name_filter, report or self.report_skipped)
            return
        folder = source.folder()
        start = len(folder.place.key)
        if self.at:
            past = self.past(source, self.at)
            for old in past.versions(self.store(source).versions_below(folder.place), name_filter):
                if name := old.key[start:]:
                    may_be_link = not old.size and not name.endswith("/")
                    yield TreeEntry(name, old.size, old.modified.timestamp(), old.etag, may_be_link, old.id)
            past.report_erased_keys()
            return
        for one in self.store(source).objects(folder.place):
            if name := one.key[start:]:
                yield TreeEntry(name, one.size, one.modified, one.etag, not one.size and not name.endswith("/"))

    def report_skipped(self, text: str, gap: SkipReason) -> None:
        from anvil_cli.transfers.local_files import SkipReason  # noqa: PLC0415

        self.output.left_out(text, gap is not SkipReason.SPECIAL)

    def close(self) -> None:
        if "workers" in vars(self):
            self.workers.close()
        for store in self._stores.values():
            store.connection.close_all()
