"""The `undelete` and `rewind` commands, which show a plan and then apply exactly that plan."""

from __future__ import annotations

import json
import sys
import tempfile
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import partial
from itertools import chain
from typing import IO, Any, Final

from anvil.s3.client import BucketConnection
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError, UsageError
from anvil.s3.protocol import Version
from anvil.s3.table_folders import TableFolders
from anvil.s3.undo import (
    CHANGED_SINCE_PLAN,
    PLANNERS,
    Change,
    apply_change,
    endangered_table,
    is_needed,
    listed_versioning,
)
from anvil_cli.commands.pattern_checks import refuse_misplaced_patterns
from anvil_cli.names import escape_unprintable
from anvil_cli.output import counted, readable_size
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.past import PastListing
from anvil_cli.session import CommandSession

_SHOWN_CHANGES: Final = 20
_CHANGES_PER_VERSIONING_CHECK: Final = 100
_DONE: Final = {"restore": "restored", "revert": "reverted", "delete": "deleted"}


def undo(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    with tempfile.TemporaryFile("w+") as plan:
        _UndoCommand(session, arguments, plan).run(name_filter)


class _UndoCommand:
    def __init__(self, session: CommandSession, arguments: Namespace, plan: IO[str]) -> None:
        self._session, self._arguments, self._plan = session, arguments, plan
        self._location = session.parse_bucket(arguments.place)
        self._store = session.store(self._location)
        self._objects = BucketConnection(self._store.connection, self._location.place.bucket)

    def run(self, name_filter: NameFilter) -> None:
        self._require_versioning()
        refuse_misplaced_patterns(self._session, name_filter, [self._location])
        if not self._write_plan(name_filter) or self._arguments.dry_run:
            return
        if not self._arguments.yes:
            _confirm()
        for links in (False, True):
            self._session.run(self._tasks(links=links))

    def _require_versioning(self) -> None:
        bucket = self._objects.bucket
        status: str | None
        try:
            status = self._store.versioning(bucket)
        except S3ResponseError as error:
            if error.code != "AccessDenied":
                raise
            if (status := listed_versioning(self._objects, self._location.folder().place.key)) is None:
                raise CommandFailed(
                    f"the versioning of {bucket} cannot be checked ({error}): allow s3:GetBucketVersioning"
                ) from None
        if not status:
            raise CommandFailed(
                f"the bucket {bucket} never had versioning, so it has no old versions: restore a backup"
            )
        if status != "Enabled":
            raise CommandFailed(f"versioning of {bucket} is suspended, so a change could destroy a version: enable it")

    def _candidates(self, name_filter: NameFilter) -> Iterator[Change]:
        place, folder = self._location.place, self._location.folder().place
        named = self._versions_of_named_key() if place != folder else ()
        listing = chain(named, self._store.versions_below(folder))
        if (first := next(listing, None)) is None and place.key:
            raise CommandFailed(f"there are no versions at {self._location}: check the name with `anvil ls --versions`")
        past = PastListing(self._store, self._location, self._arguments.moment, self._session.output.failure)
        tables, kept = TableFolders(self._objects), Counter[str]()
        for change in past.decisions(
            chain([first] if first else [], listing), PLANNERS[self._arguments.command], name_filter
        ):
            if (table := endangered_table(tables, change)) is None:
                yield change
            else:
                kept[table] += 1
        past.report_erased_keys()
        for table, count in kept.items():
            reason = (
                f"this Iceberg table keeps its {counted(count, 'newer file')}, because it would be unreadable without "
                "them: roll it back with a query engine, and leave it out here with --exclude"
            )
            self._session.output.failure(str(self._location.at(table)), CommandFailed(reason))

    def _versions_of_named_key(self) -> Iterator[Version]:
        try:
            yield from self._store.versions_of_key(self._location.place)
        except S3ResponseError as error:
            if error.code != "AccessDenied":
                raise
            raise CommandFailed(
                f"the versions of {self._location} cannot be listed ({error}): if you mean the folder, add a slash"
            ) from None

    def _write_plan(self, name_filter: NameFilter) -> bool:
        """Save and show the plan, and return whether it has any changes."""
        arguments, output = self._arguments, self._session.output
        is_silent = arguments.quiet and arguments.yes
        counts: Counter[str] = Counter()
        size = 0
        checked = self._session.workers.in_order(
            lambda change: change if is_needed(self._objects, change) else None,
            self._candidates(name_filter),
            ahead=256,
        )
        for change in filter(None, checked):
            self._plan.write(json.dumps(change, default=str) + "\n")
            counts[change.action] += 1
            size += change.size
            if arguments.dry_run:
                self._print(change, f"would {change.action}", "planned")
            elif not arguments.yes and counts.total() <= _SHOWN_CHANGES:
                output.notice(f"would {change.action} {self._location.at(change.current.key)}")
        if counts.total() > _SHOWN_CHANGES and not (arguments.dry_run or arguments.yes):
            output.notice(f"and {counts.total() - _SHOWN_CHANGES:,} more, which --dry-run lists")
        output.expect(size)
        steps = ", ".join(f"{action} {counted(counts[action], 'object')}" for action in _DONE if counts[action])
        summary = f"{steps}; this adds {readable_size(size)} and keeps all versions" if counts else "nothing to change"
        if not is_silent:
            output.notice(f"plan for {arguments.moment.astimezone().isoformat()}: {summary}")
        return bool(counts)

    def _tasks(self, *, links: bool) -> Iterator[Callable[[], None]]:
        self._plan.seek(0)
        changes = (
            Change(_read_version(current), wanted and _read_version(wanted))
            for current, wanted in map(json.loads, self._plan)
        )
        for index, change in enumerate(each for each in changes if each.may_be_link == links):
            if index % _CHANGES_PER_VERSIONING_CHECK == 0:
                self._require_versioning()
            yield partial(self._apply, change)

    def _apply(self, change: Change) -> None:
        try:
            # MinIO ignores the conditions on copies and deletions.
            latest = next(self._store.versions_below(self._location.at(change.current.key).place, page_size=1), None)
            if latest != change.current:
                raise CommandFailed(CHANGED_SINCE_PLAN)
            apply_change(self._objects, change)
        except FatalError:
            raise
        except CommandFailed as error:
            self._session.output.failure(str(self._location.at(change.current.key)), error)
        else:
            self._print(change, _DONE[change.action], "done")
        self._session.output.advance(change.size)

    def _print(self, change: Change, verb: str, status: str) -> None:
        name, version = str(self._location.at(change.current.key)), change.wanted and change.wanted.id
        line = f"{verb} {escape_unprintable(name)}"
        self._session.output.done(
            line, name=name, action=change.action, version_id=version, size=change.size, status=status
        )


def _read_version(fields: list[Any]) -> Version:
    version = Version(*fields)
    return version._replace(modified=datetime.fromisoformat(str(version.modified)))


def _confirm() -> None:
    if not sys.stdin.isatty():
        raise UsageError("nothing was changed: add --yes to apply this plan")
    sys.stderr.write("Apply this plan? [y/N] ")
    sys.stderr.flush()
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandFailed("nothing was changed")
