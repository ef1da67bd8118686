"""Named points at which tests can inject failures. An unarmed failpoint costs one dictionary check.

Arming a name that is not in `FAILPOINTS` is an error, so a rename cannot silently disable a test. Tests use
`armed(...)` in their own process, and `arm_from(environ)` in a child process:

    ANVIL_FAILPOINTS="objects.before_commit=kill@2;shards.synced=error:28"

`kill` sends SIGKILL to the current process, and `error:<errno>` raises that OSError. `@n` triggers on the nth hit only,
and `%n` on every nth hit. `stop:<path>` deletes that file and sends SIGSTOP, but does nothing if there is no such file.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

ENVIRONMENT_NAME = "ANVIL_FAILPOINTS"

FAILPOINTS: Mapping[str, str] = {
    "shards.opened": "a shard's temporary file exists, nothing is written",
    "shards.appended": "a frame was written, nothing is synced",
    "shards.synced": "a shard's bytes are durable under the temporary name",
    "shards.directory_made": "a directory for shards was made, its name is not synced",
    "shards.renamed": "a shard has its final name, its directory is not synced",
    "shards.published": "a shard is durable under its final name",
    "shards.read": "a shard is about to be read",
    "shards.native": "native code is about to read or write shards; an error stands for its failure",
    "shards.delete": "a shard is about to be deleted",
    "shards.unlinked": "a shard's name is gone, its directory is not synced",
    "objects.before_commit": "the body is durable at quorum, the metadata is not committed",
    "objects.after_commit": "the metadata is committed, the caller was not told",
    "metadata.before_statement": "a statement that is a transaction of its own is about to be sent",
    "metadata.after_statement": "a statement that is a transaction of its own was committed",
    "metadata.version_committed": "a version that is not a plain put is committed, the caller was not told",
    "metadata.before_commit": "all statements of a transaction were executed, it is not committed",
    "metadata.after_commit": "a transaction is committed, the caller was not told",
    "jobs.shards_removed": "the shards of a released blob are gone, its row is not",
    "jobs.blob_forgotten": "the row of a released blob is gone, its task is not",
    "jobs.repair_published": "rebuilt shards are durable under their names, they are not verified yet",
    "jobs.repair_row_changed": "a blob's row names the new stores of its shards, the old files are still there",
    "jobs.recode_published": "shards of a re-encoded blob are durable, its row names the old ones",
    "jobs.recode_row_changed": "a blob's row names re-encoded shards, the old ones wait to be deleted",
    "promotion.loaded": "a region's copy is in the new global database, and not committed",
    "promotion.merged": "the changes of a superseded database are committed, and it does not say so",
    "packs.published": "a pack's shards are durable, and it has no row",
    "packs.recorded": "a pack has its row, and no version refers to it",
    "packs.rows_moved": "some versions refer to a new pack, and others may not",
    "packs.released": "compacted packs have no rows, and their shards are still there",
    "tiers.recorded": "an upload to a tier has its row, and nothing is sent",
    "tiers.uploaded": "a blob's content is on its tier, and has not been read back",
    "tiers.verified": "a copy on a tier has been read back, and its blob does not refer to it",
    "tiers.switched": "a blob refers to its copy on a tier, and its shards wait to be deleted",
    "tiers.recalled": "a blob from a tier has durable shards, which its row does not name",
    "tiers.deleted": "a released copy is gone from its tier, and its row is not",
    "control.bucket_claimed": "a bucket's name is taken, its regional state is not made",
    "control.bucket_state_made": "a bucket's regional state is made, the bucket is not shown",
    "control.bucket_deletion_begun": "a bucket is to be deleted, its region was not asked",
    "control.bucket_retired": "a bucket is deleted in its region, its name is still taken",
    "standby.yielded": "a region refuses a bucket's writes for a switch, and the global database still names it",
    "stores.directories_made": "a store's directories exist, it has no identity",
    "stores.identity_written": "a store's identity has its name, its directory is not synced",
    "node.file_written": "a small file (a key, a secret) is durable under a temporary name",
    "node.file_renamed": "a small file has its final name, its directory is not synced",
    "node.cluster_initialised": "the embedded PostgreSQL's files are made, under a name that is not used",
    "node.record_written": "one store has the node's new record, the others may not",
    "mirror.base_backup_writing": "a part of a base backup is written under a temporary name",
    "mirror.base_backup_written": "a base backup has its name, and the mirror may lack the WAL that it needs",
    "mirror.caught_up": "commits wait for a new mirror, which the record does not list",
    "mirror.unrecorded": "the record no longer lists a mirror, and commits still wait for it",
    "recovery.unpacked": "a mirror's files are copied under a name that is not used, and not replayed",
    "recovery.replayed": "the database is rebuilt under a name that is not used, and no record names its store",
    "recovery.recorded": "the record names the new primary store, whose database does not have its name",
    "cluster.replication_prepared": "the mirrored database is stopped, and the record does not assign it to Patroni",
    "cluster.replication_recorded": "the record assigns the database to Patroni, and etcd has never run",
    "upgrade.converted": "a copy of the database has the new major version, and nothing else has changed",
    "upgrade.fenced": "the mirrors and standbys of the old version are out of use, and its database is in place",
    "upgrade.committed": "the old database is moved away, and the converted one does not have its name",
    "upgrade.installed": "the converted database is in place, and has no mirrors",
    "node.databases_made": "the databases exist, their tables do not",
    "node.credentials_written": "credentials.env is durable, its rows are not made",
}

_armed: dict[str, Callable[[], None]] = {}


def hit(name: str) -> None:
    """Run the failpoint's action if it is armed."""
    if _armed and name in _armed:
        _armed[name]()


def arm(name: str, action: Callable[[], None]) -> None:
    if name not in FAILPOINTS:
        raise ValueError(f"there is no failpoint {name!r}; there are {', '.join(FAILPOINTS)}")
    _armed[name] = action


def any_armed(names: Collection[str]) -> bool:
    return not _armed.keys().isdisjoint(names)


def disarm_all() -> None:
    _armed.clear()


@contextmanager
def armed(name: str, action: Callable[[], None]) -> Iterator[None]:
    """Arm a failpoint for the duration of a `with` block."""
    arm(name, action)
    try:
        yield
    finally:
        _armed.pop(name, None)


def arm_from(environ: Mapping[str, str]) -> list[str]:
    """Arm the failpoints listed in `ANVIL_FAILPOINTS`, if any, and return their names for logging."""
    names = []
    for item in filter(None, environ.get(ENVIRONMENT_NAME, "").split(";")):
        name, _, action = item.partition("=")
        arm(name.strip(), _parse_action(action.strip()))
        names.append(name.strip())
    return names


def failing(error_number: int) -> Callable[[], None]:
    """Return an action that raises an OSError with the given errno."""

    def action() -> None:
        raise OSError(error_number, os.strerror(error_number))

    return action


def on_hit(number: int, action: Callable[[], None]) -> Callable[[], None]:
    """Return an action that runs only on hit `number`, counting from 1."""
    hits = 0

    def counted() -> None:
        nonlocal hits
        hits += 1
        if hits == number:
            action()

    return counted


def on_every(number: int, action: Callable[[], None]) -> Callable[[], None]:
    """Return an action that runs once every `number` hits."""
    hits = 0

    def counted() -> None:
        nonlocal hits
        hits += 1
        if hits % number == 0:
            action()

    return counted


def _kill() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


def _stop_if_requested(request: Path) -> None:
    with suppress(FileNotFoundError):
        request.unlink()
        os.kill(os.getpid(), signal.SIGSTOP)


def _parse_action(text: str) -> Callable[[], None]:
    repeats = "%" in text
    what, _, nth = text.partition("%" if repeats else "@")
    kind, _, value = what.partition(":")
    if kind == "kill" and not value:
        action: Callable[[], None] = _kill
    elif kind == "stop" and value:
        action = partial(_stop_if_requested, Path(value))
    elif kind == "error" and value.isdigit():
        action = failing(int(value))
    else:
        raise ValueError(
            f"{ENVIRONMENT_NAME}: {text!r} is not an action; use kill or error:<errno> or stop:<path>, then @n or %n"
        )
    if not nth:
        return action
    if not nth.isdigit() or int(nth) < 1:
        raise ValueError(f"{ENVIRONMENT_NAME}: {nth!r} in {text!r} is not the number of a hit")
    return (on_every if repeats else on_hit)(int(nth), action)
