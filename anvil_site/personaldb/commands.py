"""The subcommands of `anvil personaldb`: their flags and their output."""

from __future__ import annotations

import sys
import time
from argparse import Namespace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from anvil.personaldb.engine.base_copy import BaseCopy, beside
from anvil.personaldb.engine.conflicts import Policy
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.http_group import HttpGroup
from anvil.personaldb.engine.restore import Moment
from anvil.personaldb.engine.sync import Report, SharedFile
from anvil.personaldb.engine.verify import verify
from anvil.personaldb.format.entries import Kind, read_statement
from anvil.personaldb.format.tables import changes_in
from anvil.s3.failures import CommandFailed, UsageMistaken
from anvil_site.personaldb.conflict_commands import print_conflicts, run_conflicts
from anvil_site.s3client.names import shown
from anvil_site.s3client.output import readable_size
from anvil_site.s3client.session import Session

DAMAGED = 1

_PROJECTING_SECONDS: Final = 120


def run(session: Session, arguments: Namespace) -> int | None:
    try:
        return _run(session, arguments)
    except SyncError as error:
        raise CommandFailed(str(error)) from error


def _run(session: Session, arguments: Namespace) -> int | None:
    path = Path(arguments.file)
    if arguments.verb in ("log", "conflicts", "verify", "repair", "restore") and not beside(path).exists():
        raise CommandFailed(f"{path} belongs to no group: there is no {beside(path)}")
    match arguments.verb:
        case "create":
            if not path.exists():
                raise CommandFailed(f"{path} does not exist: make it with your program first, with its tables")
            _report(session, path, SharedFile(path, _group(session, arguments.group)).create())
        case "sync":
            _report(session, path, SharedFile(path, _group_of(session, path, arguments)).sync(Policy(arguments.keep)))
        case "watch":
            _watch(session, path, SharedFile(path, _group_of(session, path, arguments)), Policy(arguments.keep))
        case "log":
            _log(session, path, arguments.limit)
        case "conflicts":
            run_conflicts(session, path, arguments.clear)
        case "verify":
            return _verify(session, path)
        case "repair":
            _repair(session, path, _group_of(session, path, arguments))
        case "restore":
            _restore(session, path, arguments)
        case "project":
            _project(session, _group_of(session, path, arguments), arguments.definition)
    return None


def _project(session: Session, group: HttpGroup, definition: str) -> None:
    told, bucket = group.projections(None), group.name.partition("/")[0]
    if definition:
        former, told = told["projections"], _define(group, Path(definition).read_bytes())
        for key in sorted(former.keys() - told["projections"].keys()):
            session.output.notice(shown(f"{bucket}/{key} is no longer updated, and keeps its rows until you delete it"))
    for key, tables in told["projections"].items():
        session.output.result(
            shown(f"{bucket}/{key}: {', '.join(tables)}; at entry {told['index']} of {told['head']}"),
            key=key,
            tables=tables,
            index=told["index"],
            head=told["head"],
            fault=told["fault"],
        )
    if told["fault"]:
        raise CommandFailed(f"the files are not as defined: {told['fault']}")
    if definition and told["projections"] and not told["index"]:
        raise CommandFailed(f"the definition is stored, but the node has written no file in {_PROJECTING_SECONDS} s")


def _define(group: HttpGroup, definition: bytes) -> dict[str, Any]:
    """Replace the projections, and return their state once the node has written or refused them."""
    told, deadline = group.projections(definition), time.monotonic() + _PROJECTING_SECONDS
    while told["projections"] and not (told["index"] or told["fault"]) and time.monotonic() < deadline:
        time.sleep(0.25)
        told = group.projections(None)
    return told


def _repair(session: Session, path: Path, group: HttpGroup) -> None:
    result = SharedFile(path, group).repair()
    print_conflicts(session, result.conflicts)
    session.output.result(
        shown(f"{group.name}: objects checked: {result.checked}; repaired: {len(result.repaired)}"),
        checked=result.checked,
        repaired=result.repaired,
        unavailable=result.unavailable,
    )
    if result.unavailable:
        raise CommandFailed(
            f"{path} has no copy of the damaged entries {', '.join(map(str, result.unavailable))}: run the repair on "
            "a device that has them"
        )


def _restore(session: Session, path: Path, arguments: Namespace) -> None:
    file, moment = SharedFile(path, _group_of(session, path, arguments)), _moment(arguments.at)
    if not arguments.to:
        _report(session, path, file.restore(moment))
        return
    number = file.write_former(moment, Path(arguments.to))
    session.output.done(f"{arguments.to}: {path} as it was at entry {number}", file=arguments.to, index=number)


def _moment(text: str) -> Moment:
    if text.isdecimal():
        return int(text)
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        raise UsageMistaken(f"--at {text}: it is the number of an entry, or a time as 2026-12-31T18:00") from None
    return found if found.tzinfo else found.replace(tzinfo=UTC)


def _watch(session: Session, path: Path, file: SharedFile, policy: Policy) -> None:
    for told in file.watch(policy):
        if isinstance(told, SyncError):
            session.output.notice(str(told))
        elif told.received or told.sent_bytes:
            _report(session, path, told)
            sys.stdout.flush()


def _group_of(session: Session, path: Path, arguments: Namespace) -> HttpGroup:
    if arguments.group:
        return _group(session, arguments.group)
    if not beside(path).exists():
        raise UsageMistaken(f"{path} belongs to no group yet: name one, as --group BUCKET/GROUP")
    agreed = BaseCopy(beside(path))
    name = agreed.name
    agreed.close()
    return _group(session, name)


def _group(session: Session, text: str) -> HttpGroup:
    """`BUCKET/GROUP`, or `ALIAS:BUCKET/GROUP`."""
    found = session.object_named(text if ":" in text else f"s3://{text}")
    return HttpGroup(session.store(found).connection, str(found.place))


def _report(session: Session, path: Path, report: Report) -> None:
    print_conflicts(session, report.conflicts)
    sent = f"sent {readable_size(report.sent_bytes)}" if report.sent_bytes else "nothing to send"
    count = f"{report.received} change{'' if report.received == 1 else 's'} of others"
    kept = f"; conflicts kept: {report.kept_conflicts} (`anvil personaldb conflicts`)" if report.kept_conflicts else ""
    session.output.done(
        f"{path}: {count}, {sent}; at entry {report.index}{kept}",
        file=str(path),
        received=report.received,
        sent_bytes=report.sent_bytes,
        index=report.index,
        kept_conflicts=report.kept_conflicts,
    )


def _log(session: Session, path: Path, limit: int) -> None:
    agreed = BaseCopy(beside(path))
    try:
        last = agreed.head[0]
        for number, entry in agreed.entries():
            if number <= last - limit:
                continue
            statement = read_statement(entry.statement)
            counts: dict[str, int] = {}
            if statement.kind is Kind.CHANGESET:
                for change in changes_in(entry.payload):
                    counts[change.table] = counts.get(change.table, 0) + 1
            what = ", ".join(f"{name}: {count}" for name, count in counts.items()) or statement.kind.value
            moment = datetime.fromtimestamp(statement.time / 1e6, UTC)
            session.output.result(
                shown(f"{number:>6}  {moment:%Y-%m-%d %H:%M}  {statement.author}  {what}"),
                index=number,
                time=moment.isoformat(),
                author=statement.author,
                kind=statement.kind.value,
                rows=counts,
                payload_sha256=statement.payload_hash,
                key=statement.key,
            )
    finally:
        agreed.close()


def _verify(session: Session, path: Path) -> int | None:
    found = verify(path)
    for fault in found.faults:
        session.output.result(shown(f"fault: {fault}"), fault=fault)
    if found.faults:
        return DAMAGED
    keys = ", ".join(found.keys)
    session.output.result(
        f"{path}: {found.entries} entries are as they were agreed, signed by {keys}; "
        f"{found.unsent} row{'' if found.unsent == 1 else 's'} not sent yet",
        entries=found.entries,
        keys=list(found.keys),
        unsent=found.unsent,
    )
    return None
