"""The shared state of one command: store connections, worker threads and output."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from anvil.s3.connection import Connection
from anvil.s3.endpoints import Endpoint, endpoint_of_environment, read_aliases
from anvil.s3.errors import CommandFailed, UsageMistaken
from anvil_cli.names import other_spellings, shown
from anvil_cli.output import Output
from anvil_cli.patterns import Chosen
from anvil_cli.s3.client import Store, StoredObject
from anvil_cli.s3.locations import ENVIRONMENT, Local, Location, Remote, location, remote
from anvil_cli.transfers.local_files import Gap, ReportGap, files_below
from anvil_cli.tree_diff import Entry

if TYPE_CHECKING:
    from anvil_cli.transfers.download import Downloader
    from anvil_cli.transfers.upload import Uploader
    from anvil_cli.transfers.workers import Workers


class Session:
    def __init__(self, environment: Mapping[str, str], output: Output, jobs: int, profile: str = "") -> None:
        """Create a session. `profile` is the AWS profile for `s3://` locations."""
        self.output = output
        self._environment = environment
        self._jobs = jobs
        self._profile = profile
        self._stores: dict[str, Store] = {}

    @cached_property
    def workers(self) -> Workers:
        from anvil_cli.transfers.workers import Workers  # noqa: PLC0415 - each command loads what it needs

        return Workers(self._jobs)

    @cached_property
    def _aliases(self) -> dict[str, Endpoint]:
        return read_aliases(self._environment)

    @cached_property
    def _upload_state(self) -> Path:
        return Path(self._environment.get("XDG_STATE_HOME") or Path.home() / ".local" / "state") / "anvil" / "uploads"

    def location(self, text: str) -> Location:
        return location(text, self._aliases)

    def remote(self, text: str) -> Remote:
        return remote(text, self._aliases)

    def object_named(self, text: str) -> Remote:
        found = self.remote(text)
        if not found.place.bucket or not found.place.key:
            raise UsageMistaken(f"{text!r} names no object: write s3://BUCKET/KEY")
        return found

    def store(self, found: Remote) -> Store:
        if found.alias not in self._stores:
            if found.alias == ENVIRONMENT:
                endpoint = endpoint_of_environment(self._environment, self._profile, instance_role=True)
            else:
                endpoint = self._aliases[found.alias]
            self._stores[found.alias] = Store(Connection(endpoint))
        return self._stores[found.alias]

    def uploader(self, found: Remote, *, sends_md5: bool = False) -> Uploader:
        from anvil_cli.transfers.upload import Uploader  # noqa: PLC0415

        return Uploader(self.store(found), self.workers, self._upload_state, sends_md5)

    def downloader(self, found: Remote) -> Downloader:
        from anvil_cli.transfers.download import Downloader  # noqa: PLC0415

        return Downloader(self.store(found), self.workers)

    def find(self, asked: Remote) -> tuple[Remote, StoredObject]:
        """Look up an object, also trying other Unicode normalizations of its key. Raises `CommandFailed` if missing."""
        for key in (asked.place.key, *other_spellings(asked.place.key)):
            named = asked.at(key)
            if (found := self.store(asked).find(named.place)) is not None:
                return named, found
        hint = "patterns go with -r --include" if "*" in asked.place.key else "what is below a folder needs -r"
        raise CommandFailed(f"there is no object {shown(str(asked))}; {hint}")

    def run(self, tasks: Iterable[Callable[[], None]]) -> None:
        """Run the tasks concurrently and wait for them to finish."""

        def counted() -> Iterator[Callable[[], None]]:
            yield from tasks
            self.output.expect_no_more()

        self.workers.run(counted())

    def entries(self, source: Location, chosen: Chosen, report: ReportGap | None = None) -> Iterator[Entry]:
        """Yield what is below a folder, in no particular order. The caller must still apply `chosen` to each name."""
        if isinstance(source, Local):
            yield from files_below(source.path, chosen, report or self.report_gap)
            return
        folder = source.folder()
        start = len(folder.place.key)
        for one in self.store(source).objects(folder.place):
            if name := one.key[start:]:
                yield Entry(name, one.size, one.modified, one.etag, not one.size and not name.endswith("/"))

    def report_gap(self, text: str, gap: Gap) -> None:
        self.output.left_out(text, gap is not Gap.SPECIAL)

    def close(self) -> None:
        if "workers" in vars(self):
            self.workers.close()
        for store in self._stores.values():
            store.connection.close_all()
