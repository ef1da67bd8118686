"""The commands that modify data: `cp`, `mv`, `sync`, `rm`, `mb` and `rb`."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from itertools import chain

from anvil.s3.client import DELETE_BATCH_SIZE
from anvil.s3.errors import CommandFailed, UsageError
from anvil_cli.commands.batch_delete import batches, remove_objects
from anvil_cli.commands.copier import Copier, TransferTask
from anvil_cli.commands.copy import copy_all, copy_stream
from anvil_cli.commands.folder_comparison import ComparisonMode
from anvil_cli.commands.pattern_checks import refuse_misplaced_patterns
from anvil_cli.commands.sync import FolderSync
from anvil_cli.names import escape_unprintable, unicode_variants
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
    source, target = session.location(arguments.source), session.location(arguments.target)
    copier = _copier(session, arguments)
    planned = FolderSync(copier, source, target, chosen, delete=arguments.delete, mode=ComparisonMode.of(arguments))
    refuse_misplaced_patterns(session, chosen, (source, target))
    planned.run()


def _copier(session: CommandSession, arguments: Namespace) -> Copier:
    moves = arguments.command == "mv"
    return Copier(session, moves, arguments.dry_run, arguments.content_type or "", not arguments.no_tags)


def rm(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    requested = [session.remote(text) for text in arguments.places]
    for one in requested:
        if not one.place.bucket or not (one.place.key or arguments.recursive):
            raise UsageError(
                f"{escape_unprintable(str(one))} names no object; for everything in a bucket add -r --force"
            )
        if not one.place.key and not arguments.force and name_filter.selects_by_default:
            raise UsageError(f"{escape_unprintable(str(one))} is a whole bucket: add --force, or select with --include")
    if arguments.recursive:
        refuse_misplaced_patterns(session, name_filter, requested)
    # Everything that was named must exist before anything is deleted.
    found = [(_keys_below if arguments.recursive else _exact_key)(session, one, name_filter) for one in requested]

    def tasks() -> Iterator[TransferTask]:
        for one, objects in zip(requested, found, strict=True):
            for batch in batches(objects, DELETE_BATCH_SIZE):
                yield partial(remove_objects, session, one, dict(batch), dry_run=arguments.dry_run)

    session.run(tasks())


def _keys_below(
    session: CommandSession, requested: RemoteLocation, name_filter: NameFilter
) -> Iterator[tuple[str, str]]:
    """Return the selected keys below a folder, with the ETags that they must still have."""
    folder = requested.folder()
    start = len(folder.place.key)
    objects = (one for one in session.store(requested).objects(folder.place) if name_filter(one.key[start:]))
    if (first := next(objects, None)) is None:
        raise CommandFailed(f"there is nothing below {escape_unprintable(str(folder))}")
    return ((one.key, one.etag if one.size or one.key[-1] != "/" else "") for one in chain((first,), objects))


def _exact_key(
    session: CommandSession, requested: RemoteLocation, name_filter: NameFilter
) -> Iterator[tuple[str, str]]:
    """Return an iterator over the one key to delete, with an empty ETag that makes the deletion unconditional.

    Unlike a read, a deletion never falls back to another Unicode normalization of the key.
    """
    store, key = session.store(requested), requested.place.key
    if not name_filter(key):
        session.output.notice(f"{escape_unprintable(str(requested))} is excluded")
        return iter(())
    if (
        store.find(requested.place) is None and store.listed(requested.place) is None
    ):  # Only listings show a broken link.
        hint = "patterns go with -r --include" if "*" in key else "what is below a folder needs -r"
        for other in unicode_variants(key):
            if store.find(requested.at(other).place) is not None:
                hint = f"{other!a} looks the same: copy its name from `anvil ls`"
        raise CommandFailed(f"there is no object {escape_unprintable(str(requested))}; {hint}")
    return iter(((key, ""),))


def mb(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for one in _buckets(session, arguments):
        session.store(one).make_bucket(one.place.bucket)
        session.output.done(f"made {escape_unprintable(str(one))}", name=str(one), status="done")


def rb(session: CommandSession, arguments: Namespace, name_filter: NameFilter) -> None:
    for one in _buckets(session, arguments):
        session.store(one).remove_bucket(one.place.bucket)
        session.output.done(f"removed {escape_unprintable(str(one))}", name=str(one), status="done")


def _buckets(session: CommandSession, arguments: Namespace) -> list[RemoteLocation]:
    found = [session.remote(text) for text in arguments.places]
    for one in found:
        if not one.place.bucket or one.place.key:
            raise UsageError(f"{escape_unprintable(str(one))} is no bucket: write s3://BUCKET")
    return found
