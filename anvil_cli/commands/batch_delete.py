"""Deletes objects and files, provided that they have not changed since they were listed."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, Final

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.session import CommandSession

if TYPE_CHECKING:
    from anvil_cli.tree_diff import TreeEntry

CHANGED: Final = "it was kept because it has changed since it was listed: run the command again"
_CONDITION_REFUSED: Final = ("AccessDenied", "InvalidArgument", "InvalidRequest", "MalformedXML", "NotImplemented")
"""Errors that the condition of a delete can cause: AWS also requires s3:GetObject for it, and some stores reject it."""


def batches[Item](items: Iterable[Item], size: int) -> Iterator[list[Item]]:
    rest = iter(items)
    while batch := list(islice(rest, size)):
        yield batch


def remove_objects(
    session: CommandSession, bucket: RemoteLocation, etags: Mapping[str, str], *, dry_run: bool, recheck: bool = False
) -> None:
    """Delete at most `DELETE_BATCH_SIZE` keys if they still have their ETags, and report each. Raises only
    `FatalError`.

    MinIO and Garage ignore the condition. With `recheck`, each key is therefore checked just before the request.
    """
    store, failed = session.store(bucket), {}
    if not dry_run:
        try:
            failed = _delete(store, bucket.place.bucket, etags, recheck=recheck)
        except FatalError:
            raise
        except CommandFailed as error:
            failed = dict.fromkeys(etags, str(error))
    for key in etags:
        name = str(bucket.at(key))
        if key in failed:
            session.output.failure(name, failed[key])
        else:
            _report(session.output, name, dry_run=dry_run)


def remove_object(store: S3Client, place: ObjectPath, etag: str) -> None:
    """Delete one object that the caller has just seen with `etag`. Raises `CommandFailed`."""
    try:
        store.delete(place, etag)
    except S3ResponseError as error:
        if error.code == "PreconditionFailed":
            raise CommandFailed(CHANGED) from error
        if etag and error.code in _CONDITION_REFUSED:
            store.delete(place)
        elif error.code != "NoSuchKey":
            raise


def remove_file(output: CommandOutput, path: str, listed: TreeEntry, *, dry_run: bool) -> None:
    """Delete a file if it is still the one that was listed, and report the result."""
    from anvil_cli.transfers.local_files import file_version  # noqa: PLC0415 - `rm` does without

    try:
        if file_version(os.stat(path)) != listed.etag:  # noqa: PTH116
            output.failure(path, CHANGED)
            return
        if not dry_run:
            os.unlink(path)  # noqa: PTH108
    except FileNotFoundError:
        if os.path.islink(path) and not dry_run:  # noqa: PTH114 - the file that it pointed to was removed first
            os.unlink(path)  # noqa: PTH108
    except OSError as error:
        output.failure(path, error)
        return
    _report(output, path, dry_run=dry_run)


def _delete(store: S3Client, bucket: str, etags: Mapping[str, str], *, recheck: bool) -> dict[str, str]:
    """Delete the keys that still have the given ETags. Return the keys that remain, each with the reason."""
    failed = _changed(store, bucket, etags) if recheck else {}
    keys = [key for key in etags if key not in failed]
    try:
        errors = store.delete_many(bucket, keys, etags)
    except S3ResponseError as error:
        if error.code not in _CONDITION_REFUSED:
            raise
        errors = [(key, str(error)) for key in keys]
    unconditional = {}
    for key, reason in errors:
        code = reason.partition(":")[0]
        if code in _CONDITION_REFUSED and etags[key]:
            unconditional[key] = etags[key]
        elif code != "NoSuchKey":
            failed[key] = CHANGED if code == "PreconditionFailed" else reason
    failed |= _changed(store, bucket, unconditional)
    return failed | dict(store.delete_many(bucket, [key for key in unconditional if key not in failed]))


def _changed(store: S3Client, bucket: str, etags: Mapping[str, str]) -> dict[str, str]:
    current = ((key, store.listed(ObjectPath(bucket, key))) for key, etag in etags.items() if etag)
    return {key: CHANGED for key, found in current if found is not None and found.etag != etags[key]}


def _report(output: CommandOutput, name: str, *, dry_run: bool) -> None:
    if dry_run:
        output.result(f"would remove {escape_unprintable(name)}", name=name, status="planned")
    else:
        output.done(f"removed {escape_unprintable(name)}", name=name, status="removed")
