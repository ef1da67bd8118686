"""The commands that copy data: `cp`, `mv` and `sync`."""

from __future__ import annotations

from argparse import Namespace

from anvil.s3.errors import UsageError
from anvil_cli.commands.copier import Copier
from anvil_cli.commands.copy import copy_all, copy_stream
from anvil_cli.commands.pattern_checks import refuse_misplaced_patterns
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import STREAM, RemoteLocation
from anvil_cli.session import CommandSession


def cp(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    copier = _copier(session, arguments)
    if session.at and not all(isinstance(session.location(text), RemoteLocation) for text in arguments.sources):
        raise UsageError("--at reads old versions, so every source must be s3://BUCKET/KEY or ALIAS:BUCKET/KEY")
    if STREAM in (*arguments.sources, arguments.target):
        if arguments.recursive or name_filter.rules:
            raise UsageError("-r, --include and --exclude cannot be used with `-`")
        copy_stream(copier, arguments.sources, arguments.target)
        return
    sources, target = [session.location(text) for text in arguments.sources], session.location(arguments.target)
    if arguments.recursive:
        refuse_misplaced_patterns(session, name_filter, sources)
    copy_all(copier, sources, target, name_filter, recursive=arguments.recursive)


mv = cp


def sync(session: CommandSession, arguments: Namespace, chosen: NameFilter) -> None:
    from anvil_cli.commands.folder_comparison import ComparisonMode  # noqa: PLC0415 - `cp` does without
    from anvil_cli.commands.sync import FolderSync  # noqa: PLC0415

    source, target = session.location(arguments.source), session.location(arguments.target)
    copier = _copier(session, arguments)
    planned = FolderSync(copier, source, target, chosen, delete=arguments.delete, mode=ComparisonMode.of(arguments))
    refuse_misplaced_patterns(session, chosen, (source, target))
    planned.run()


def _copier(session: CommandSession, arguments: Namespace) -> Copier:
    moves = arguments.command == "mv"
    return Copier(
        session,
        moves=moves,
        dry_run=arguments.dry_run,
        content_type=arguments.content_type or "",
        copies_tags=not arguments.no_tags,
    )
