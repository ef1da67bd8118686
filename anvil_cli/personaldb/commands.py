"""The subcommands of `anvil personaldb`: their flags and their output."""

from __future__ import annotations

import sys
import time
from argparse import Namespace
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from anvil.personaldb.engine.arguments import existing_file, open_group, parse_restore_point, shared_file
from anvil.personaldb.engine.conflicts import ConflictPolicy
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.entry_log import read_log
from anvil.personaldb.engine.errors import ConfirmationNeededError, SyncError
from anvil.personaldb.engine.http_group import HttpGroup
from anvil.personaldb.engine.reference_list import list_references
from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from anvil.s3.errors import CommandFailed
from anvil.s3.text_files import read_text_file
from anvil_cli.names import escape_unprintable
from anvil_cli.output import readable_size
from anvil_cli.personaldb.conflict_commands import print_conflicts, run_conflicts
from anvil_cli.session import CommandSession

DAMAGED = 1

_PROJECTION_TIMEOUT_SECONDS: Final = 120


def run(session: CommandSession, arguments: Namespace) -> int | None:
    try:
        return _run(session, arguments)
    except SyncError as error:
        raise CommandFailed(str(error)) from error


def _run(session: CommandSession, arguments: Namespace) -> int | None:
    path = Path(arguments.file)
    if arguments.verb in ("log", "conflicts", "references", "verify", "repair", "restore"):
        shared_file(path)
    match arguments.verb:
        case "create":
            file = SharedFile(existing_file(path), open_group(path, arguments.group), _declarations(arguments))
            _report(session, path, file.create())
        case "sync":
            _report(session, path, _sync(path, arguments))
        case "watch":
            file = SharedFile(path, open_group(path, arguments.group), _declarations(arguments))
            _watch(session, path, file, ConflictPolicy(arguments.keep))
        case "references":
            _references(session, path)
        case "log":
            _log(session, path, arguments.limit)
        case "conflicts":
            run_conflicts(session, path, arguments.clear)
        case "verify":
            return _verify(session, path)
        case "repair":
            _repair(session, path, open_group(path, arguments.group))
        case "restore":
            _restore(session, path, arguments)
        case "project":
            _project(session, open_group(path, arguments.group), arguments.definition)
    return None


def _declarations(arguments: Namespace) -> Declarations:
    """Collect the declarations from the command line. Each subcommand has only some of these flags."""
    given = vars(arguments)
    return Declarations(
        renames=given.get("rename", ()),
        drops=given.get("drop", ()),
        fills=given.get("fill", ()),
        schema=given.get("schema"),
        references=given.get("reference", ()),
        same_rows=given.get("same_rows", ()),
        distinct_rows=given.get("distinct_rows", ()),
        edited_rows=given.get("edited_rows", ()),
        replaced_rows=given.get("replaced_rows", ()),
        counters=given.get("counter", ()),
        same_values=given.get("same_value", ()),
        allow_deletions=given.get("allow_deletions", False),
    )


def _sync(path: Path, arguments: Namespace) -> SyncReport:
    group, declarations, policy = (
        open_group(path, arguments.group),
        _declarations(arguments),
        ConflictPolicy(arguments.keep),
    )
    while True:
        try:
            return SharedFile(path, group, declarations).sync(policy)
        except ConfirmationNeededError as question:
            if arguments.json or not _is_confirmed(question.effect):
                raise
            declarations = replace(declarations, confirmed=(*declarations.confirmed, question.effect))


def _is_confirmed(effect: str) -> bool:
    """Prompt the user to confirm `effect`. Return False if there is no terminal."""
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    sys.stderr.write(escape_unprintable(f"Warning: {effect}. Continue? [y/N] "))
    sys.stderr.flush()
    if not (answer := sys.stdin.readline()):
        sys.stderr.write("\n")
    return answer.strip().lower() in ("y", "yes")


def _references(session: CommandSession, path: Path) -> None:
    found = list_references(path)
    for one in found:
        line = f"{one['table']}.{one['column']} -> {one['parent'] or 'no table'} ({one['basis']})"
        session.output.result(escape_unprintable(line), **one)
    if not found:
        session.output.notice(f"{path} has no known references; `sync --reference TABLE.COLUMN=PARENT` declares one")


def _project(session: CommandSession, group: HttpGroup, definition: str) -> None:
    status, bucket = group.projections(None), group.name.partition("/")[0]
    if definition:
        former, status = status["projections"], _define(group, read_text_file(definition).encode())
        for key in sorted(former.keys() - status["projections"].keys()):
            session.output.notice(
                escape_unprintable(f"{bucket}/{key} is no longer updated, and keeps its rows until you delete it")
            )
    for key, tables in status["projections"].items():
        session.output.result(
            escape_unprintable(f"{bucket}/{key}: {', '.join(tables)}; at entry {status['index']} of {status['head']}"),
            key=key,
            tables=tables,
            index=status["index"],
            head=status["head"],
            fault=status["fault"],
        )
    if status["fault"]:
        raise CommandFailed(f"the files are not as defined: {status['fault']}")
    if definition and status["projections"] and not status["index"]:
        raise CommandFailed(
            f"the definition is stored, but the node has written no file in {_PROJECTION_TIMEOUT_SECONDS} s"
        )


def _define(group: HttpGroup, definition: bytes) -> dict[str, Any]:
    """Replace the projections, and return their state once the node has written or refused them."""
    status, deadline = group.projections(definition), time.monotonic() + _PROJECTION_TIMEOUT_SECONDS
    while status["projections"] and not (status["index"] or status["fault"]) and time.monotonic() < deadline:
        time.sleep(0.25)
        status = group.projections(None)
    return status


def _repair(session: CommandSession, path: Path, group: HttpGroup) -> None:
    result = SharedFile(path, group).repair()
    print_conflicts(session, result.conflicts)
    session.output.result(
        escape_unprintable(f"{group.name}: objects checked: {result.checked}; repaired: {len(result.repaired)}"),
        checked=result.checked,
        repaired=result.repaired,
        unavailable=result.unavailable,
    )
    if result.unavailable:
        raise CommandFailed(
            f"{path} has no copy of the damaged entries {', '.join(map(str, result.unavailable))}: run the repair on "
            "a device that has them"
        )


def _restore(session: CommandSession, path: Path, arguments: Namespace) -> None:
    file = SharedFile(path, open_group(path, arguments.group), _declarations(arguments))
    moment = parse_restore_point(arguments.at)
    if not arguments.to:
        report = file.restore(moment)
        _report(session, path, report)
        if report.sent_bytes:
            session.output.notice(
                f"The rows are replaced on every device. To undo that, restore --at {report.undo_index}"
            )
        return
    number = file.restore_to_file(moment, Path(arguments.to))
    session.output.done(f"{arguments.to}: {path} as it was at entry {number}", file=arguments.to, index=number)


def _watch(session: CommandSession, path: Path, file: SharedFile, policy: ConflictPolicy) -> None:
    for result in file.watch(policy):
        if isinstance(result, SyncError):
            session.output.notice(str(result))
        elif result.received or result.sent_bytes:
            _report(session, path, result)
            sys.stdout.flush()


def _report(session: CommandSession, path: Path, report: SyncReport) -> None:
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


def _log(session: CommandSession, path: Path, limit: int) -> None:
    for entry in read_log(path, limit):
        what = ", ".join(f"{name}: {count}" for name, count in entry["rows"].items()) or entry["kind"]
        what += f" ({sum(entry['deleted'].values())} deleted)" if entry["deleted"] else ""
        moment = datetime.fromisoformat(entry["time"])
        line = f"{entry['index']:>6}  {moment:%Y-%m-%d %H:%M}  {entry['author']}  {what}"
        session.output.result(escape_unprintable(line), **entry)


def _verify(session: CommandSession, path: Path) -> int | None:
    found = verify(path)
    for fault in found.faults:
        session.output.result(escape_unprintable(f"fault: {fault}"), fault=fault)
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
