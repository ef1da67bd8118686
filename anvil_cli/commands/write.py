"""The commands that modify data: `cp`, `mv`, `sync`, `rm`, `mb` and `rb`."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from itertools import chain

from anvil.s3.errors import CommandFailed, UsageMistaken
from anvil_cli.commands.batch_delete import batches, remove_objects
from anvil_cli.commands.copier import Copier, Task
from anvil_cli.commands.copy import copy_all, copy_stream
from anvil_cli.commands.pattern_checks import refuse_misplaced_patterns
from anvil_cli.commands.sync import Sync
from anvil_cli.names import other_spellings, shown
from anvil_cli.patterns import Chosen
from anvil_cli.s3.client import DELETED_AT_ONCE
from anvil_cli.s3.locations import STREAM, Remote
from anvil_cli.session import Session


def cp(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    copier = _copier(session, arguments)
    if STREAM in (*arguments.sources, arguments.target):
        if arguments.recursive or chosen.rules:
            raise UsageMistaken("-r, --include and --exclude cannot be used with `-`")
        copy_stream(copier, arguments.sources, arguments.target)
        return
    sources, target = [session.location(text) for text in arguments.sources], session.location(arguments.target)
    if arguments.recursive:
        refuse_misplaced_patterns(session, chosen, sources)
    copy_all(copier, sources, target, chosen, recursive=arguments.recursive)


mv = cp


def sync(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    source, target = session.location(arguments.source), session.location(arguments.target)
    copier = _copier(session, arguments)
    planned = Sync(copier, source, target, chosen, delete=arguments.delete, by_content=arguments.checksum)
    refuse_misplaced_patterns(session, chosen, (source, target))
    planned.run()


def _copier(session: Session, arguments: Namespace) -> Copier:
    moves = arguments.command == "mv"
    return Copier(session, moves, arguments.dry_run, arguments.content_type or "", not arguments.no_tags)


def rm(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    asked = [session.remote(text) for text in arguments.places]
    for one in asked:
        if not one.place.bucket or not (one.place.key or arguments.recursive):
            raise UsageMistaken(f"{shown(str(one))} names no object; for everything in a bucket add -r --force")
        if not one.place.key and not arguments.force and chosen.selects_by_default:
            raise UsageMistaken(f"{shown(str(one))} is a whole bucket: add --force, or select with --include")
    if arguments.recursive:
        refuse_misplaced_patterns(session, chosen, asked)
    # Everything that was named must exist before anything is deleted.
    found = [(_below if arguments.recursive else _exactly)(session, one, chosen) for one in asked]

    def tasks() -> Iterator[Task]:
        for one, objects in zip(asked, found, strict=True):
            for batch in batches(objects, DELETED_AT_ONCE):
                yield partial(remove_objects, session, one, dict(batch), dry_run=arguments.dry_run)

    session.run(tasks())


def _below(session: Session, asked: Remote, chosen: Chosen) -> Iterator[tuple[str, str]]:
    """Return the selected keys below a folder, with the ETags that they must still have."""
    folder = asked.folder()
    start = len(folder.place.key)
    objects = (one for one in session.store(asked).objects(folder.place) if chosen(one.key[start:]))
    if (first := next(objects, None)) is None:
        raise CommandFailed(f"there is nothing below {shown(str(folder))}")
    return ((one.key, one.etag if one.size or one.key[-1] != "/" else "") for one in chain((first,), objects))


def _exactly(session: Session, asked: Remote, chosen: Chosen) -> Iterator[tuple[str, str]]:
    """Return the named key without a condition. Unlike a read, a deletion never takes a similar name instead."""
    store, key = session.store(asked), asked.place.key
    if not chosen(key):
        session.output.notice(f"{shown(str(asked))} is excluded")
        return iter(())
    if store.find(asked.place) is None and store.listed(asked.place) is None:  # Only listings show a broken link.
        hint = "patterns go with -r --include" if "*" in key else "what is below a folder needs -r"
        for other in other_spellings(key):
            if store.find(asked.at(other).place) is not None:
                hint = f"{other!a} looks the same: copy its name from `anvil ls`"
        raise CommandFailed(f"there is no object {shown(str(asked))}; {hint}")
    return iter(((key, ""),))


def mb(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    for one in _buckets(session, arguments):
        session.store(one).make_bucket(one.place.bucket)
        session.output.done(f"made {shown(str(one))}", name=str(one), status="done")


def rb(session: Session, arguments: Namespace, chosen: Chosen) -> None:
    for one in _buckets(session, arguments):
        session.store(one).remove_bucket(one.place.bucket)
        session.output.done(f"removed {shown(str(one))}", name=str(one), status="done")


def _buckets(session: Session, arguments: Namespace) -> list[Remote]:
    found = [session.remote(text) for text in arguments.places]
    for one in found:
        if not one.place.bucket or one.place.key:
            raise UsageMistaken(f"{shown(str(one))} is no bucket: write s3://BUCKET")
    return found
