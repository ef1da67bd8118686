"""The `du` command, which shows the current objects, old versions and unfinished uploads of folders."""

from __future__ import annotations

from argparse import Namespace
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator

from anvil.s3.client import BucketConnection
from anvil.s3.errors import FatalError, S3ResponseError
from anvil.s3.folder_usage import (
    START,
    Position,
    Usage,
    UsagePage,
    enclosing_folders,
    upload_usage,
    usage_of_version,
    version_usage,
)
from anvil.s3.protocol import USAGE_FIELDS
from anvil_cli.names import escape_unprintable
from anvil_cli.output import counted, readable_size
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession


def du(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for text in arguments.places:
        _UsageReport(session, session.parse_bucket(text), arguments.depth).print()


class _UsageReport:
    def __init__(self, session: CommandSession, requested: RemoteLocation, depth: int) -> None:
        self._output, self._store = session.output, session.store(requested)
        self._requested, self._folder, self._depth = requested, requested.folder().place, depth
        self._unknown: list[str] = []

    def print(self) -> None:
        totals: dict[str, Usage] = defaultdict(Counter)
        for name, usage in self._amounts():
            for folder in enclosing_folders(name, self._folder.key, self._depth):
                totals[folder].update(usage)
        total = totals.pop(self._folder.key, Counter())
        for folder in sorted(totals):
            self._print_line(self._requested.at(folder), totals[folder])
        self._print_line(self._requested, total)

    def _amounts(self) -> Iterator[tuple[str, Usage]]:
        yield from self._pages(version_usage, "old versions", ("old_versions", "old_versions_size", "deleted_objects"))
        if self._unknown:
            yield from ((each.key, Counter(objects=1, size=each.size)) for each in self._store.objects(self._folder))
        if self._requested.place != self._folder:
            yield self._folder.key, self._named_object()
        yield from self._pages(upload_usage, "unfinished uploads", ("uploads", "uploads_size"))

    def _named_object(self) -> Usage:
        """Count the object that has the folder's name without its slash."""
        try:
            return sum(map(usage_of_version, self._store.versions_of_key(self._requested.place)), Counter())
        except S3ResponseError as error:
            if error.code != "AccessDenied":
                raise
        found = self._store.find(self._requested.place)
        return Counter(objects=1, size=found.size) if found else Counter()

    def _pages(
        self, read: Callable[..., UsagePage], subject: str, fields: tuple[str, ...]
    ) -> Iterator[tuple[str, Usage]]:
        """Yield the amounts of a listing. If it is denied or unsupported, mark `fields` as unknown instead."""
        objects = BucketConnection(self._store.connection, self._folder.bucket)
        position: Position | None = START
        while position is not None:
            try:
                amounts, position = read(objects, self._folder.key, self._depth, position)
            except S3ResponseError as error:
                if position != START or isinstance(error, FatalError) or error.http_status not in (400, 403, 405, 501):
                    raise
                self._output.notice(f"{self._requested}: {subject} are not counted ({error})")
                self._unknown += fields
                return
            yield from amounts

    def _print_line(self, location: RemoteLocation, usage: Usage) -> None:
        line = f"{readable_size(usage['size']):>10}  {usage['objects']:>9} objects  {escape_unprintable(str(location))}"
        for name, noun in (("old_versions", "old version"), ("uploads", "unfinished upload")):
            if usage[name]:
                line += f"  + {readable_size(usage[f'{name}_size'])} in {counted(usage[name], noun)}"
        fields = {name: None if name in self._unknown else usage[name] for name in USAGE_FIELDS}
        self._output.result(line, name=str(location), **fields)
