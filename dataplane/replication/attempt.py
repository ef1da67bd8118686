"""The types shared by local and remote replication: the version being copied, its state, and the errors."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Final, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.records.version_ids import replica_id
from dataplane.objects.delegation import Delegate, IsReplicated
from dataplane.replication.replica_state import Replica, ReplicaState, read_state, write_state
from dataplane.replication.rows import KeyReplicationRows, ReplicationVersion
from dataplane.replication.rules import ReplicationRule

REASON_CHARACTERS: Final = 400


class ReplicationError(Exception):
    """A version could not be replicated, and it is retried. The message is logged, so it must not contain the key."""


class DestinationDownError(ReplicationError):
    """The destination would fail for any version. Later versions of the key wait, so that they arrive in order."""


class PermanentReplicationError(ReplicationError):
    """A failure that retries cannot fix. The version is reconsidered when its key changes or the bucket is scanned."""


def redact_key(text: str, key: str) -> str:
    """Return a message of the engine or of a remote in printable form, with the object's key taken out."""
    for spelling in (repr(key)[1:-1], key) if key else ():
        text = re.sub(rf"(?<=['\"/`]){re.escape(spelling)}(?![\w-])", "KEY", text)
        if len(spelling) > 3:  # A shorter key would match ordinary words.
            text = text.replace(spelling, "KEY")
    return "".join(each if each.isprintable() else " " for each in text[:REASON_CHARACTERS])


def state_of(row: ReplicationVersion) -> ReplicaState:
    return read_state(row.state, was_completed=row.was_completed)


class ReplicaStateTracker:
    """Tracks an object version's replica at each destination during a replication attempt, and saves the changes."""

    def __init__(self, rows: KeyReplicationRows, row: ReplicationVersion) -> None:
        self._rows = rows
        self._row = row
        self.state = self._saved = state_of(row)

    def set(self, destination: str, replica: Replica | None) -> None:
        replicas = {name: each for name, each in self.state.replicas.items() if name != destination}
        self.state = replace(self.state, replicas=replicas if replica is None else {**replicas, destination: replica})

    async def save(self) -> None:
        """Store the state of the replicas if it has changed, without changing the version's replication status."""
        if self.state != self._saved:
            await self._rows.save_status(self._row, self._row.status, write_state(self.state))
            self._saved = self.state


@dataclass(frozen=True, slots=True)
class ReplicationAttempt:
    """An attempt to replicate one version that the rule's principal is allowed to read."""

    bucket: BucketRecord
    key: str
    row: ReplicationVersion
    source: ObjectVersion | None
    """The opened version, with the ACL that is in force. None for a delete marker."""
    delegate: Delegate
    record: ReplicaStateTracker
    is_replicated: IsReplicated

    @property
    def replica_id(self) -> str:
        """Return the version id that the replica gets in Anvil."""
        return replica_id(self.row.version_id, self.row.created, f"{self.bucket.name}/{self.key}")


class ReplicationDestination(Protocol):
    """A destination bucket, resolved for one version."""

    async def replicate(self, attempt: ReplicationAttempt, rule: ReplicationRule, *, create: bool) -> None:
        """Bring the replica up to date and record it. A missing one is written only if `create` is set."""
        ...

    async def is_deleted(self, key: str) -> bool:
        """Return whether the key has no current object at the destination."""
        ...
