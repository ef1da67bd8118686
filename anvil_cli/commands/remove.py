"""The `rm` command."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice

from anvil.s3.client import DELETE_BATCH_SIZE
from anvil.s3.errors import CommandFailed, UsageError
from anvil_cli.commands.batch_delete import batches, remove_objects
from anvil_cli.commands.pattern_checks import refuse_misplaced_patterns
from anvil_cli.names import escape_unprintable, unicode_variants
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession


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

    def tasks() -> Iterator[Callable[[], None]]:
        for one, objects in zip(requested, found, strict=True):
            for batch in batches(objects, DELETE_BATCH_SIZE):
                yield partial(remove_objects, session, one, dict(batch), dry_run=arguments.dry_run)

    remaining = tasks()
    match list(islice(remaining, 2)):
        case [only]:  # Loading the thread pools would take longer than the request.
            only()
        case first:
            session.run(chain(first, remaining))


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
