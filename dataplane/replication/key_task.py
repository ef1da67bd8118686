"""Replicates the versions of one key that are pending or have failed, the oldest first."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from dataplane.errors import (
    DomainError,
    MarkerNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    NotFound,
    ObjectDamaged,
    TierCopyDamaged,
    Unavailable,
    VaultUnavailable,
)
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.replication.attempt import (
    DestinationDownError,
    PermanentReplicationError,
    ReplicaStateTracker,
    ReplicationAttempt,
    ReplicationDestination,
    ReplicationError,
    redact_key,
)
from dataplane.replication.bucket_context import BucketContext
from dataplane.replication.bucket_target import BucketDestination
from dataplane.replication.remote_target import RemoteDestination, RemoteKeyState
from dataplane.replication.replica_state import ReplicaState, write_state
from dataplane.replication.rows import VERSIONS_PER_PAGE, KeyReplicationRows, ReplicationVersion
from dataplane.replication.rules import ReplicationRule
from dataplane.tasks.registry import TaskPostponed
from dataplane.telemetry import metrics

CHANGED_SECONDS: Final = 1.0
"""The delay before replicating a version again if it changed while it was being copied."""
PAUSED_PRIORITY: Final = 2
"""The priority of keys that wait for a paused remote. Their rechecks yield to new writes and to bucket scans."""
VAULT_RETRY_SECONDS: Final = 10.0
"""The delay before trying again while Vault withholds the key of the destination's default encryption."""


class KeyReplication:
    """One run of a key's replication task. A failed version or destination does not block the others."""

    def __init__(self, context: BucketContext, rows: KeyReplicationRows, key: str) -> None:
        self._context = context
        self._rows = rows
        self._bucket = context.bucket
        self._key = key
        self._replication = context.replication
        # Rules without a mandate date from releases that kept every remote replica private.
        self._at_remotes = RemoteKeyState(rows, sends_acls=self._replication.mandate is not None)
        self._unavailable: set[str] = set()
        self._postponed: TaskPostponed | None = None
        self._failure: str | None = None

    async def run(self, pending: Sequence[ReplicationVersion] | None = None) -> None:
        """Replicate the key's pending versions. `pending` has all of them if the caller has just read them.

        Raise `TaskPostponed` or `ReplicationError` if the task must run again.
        """
        after, destinations = 0, {rule.destination for rule in self._replication.rules_of_key(self._key)}
        while destinations - self._unavailable:
            page = await self._rows.waiting(self._replication.since, after) if pending is None else pending
            pending = None
            self._at_remotes.rows_changed = False
            for row in page:
                await self._replicate(row)
                after = row.row_id
                if self._at_remotes.rows_changed:
                    break
            if len(page) < VERSIONS_PER_PAGE and not self._at_remotes.rows_changed:
                break  # The journal enqueues the key again for versions that were written meanwhile.
        if self._postponed is not None:  # It comes first because a postponed task never runs out of attempts.
            raise self._postponed
        if self._failure is not None:
            raise ReplicationError(self._failure)

    async def _replicate(self, row: ReplicationVersion) -> None:
        record = ReplicaStateTracker(self._rows, row)
        due = self._replication.rules_for(self._key, row.written, row.tags or {}, marker=row.delete_marker)
        rules = [*due, *self._rules_with_replicas(record.state, due)]
        reachable = [rule for rule in rules if rule.destination not in self._unavailable]
        errors: list[ReplicationError] = []
        for rule in reachable:
            await record.save()
            try:
                await self._replicate_to(rule, row, record, create=rule in due)
            except TaskPostponed as postponed:
                self._postponed = TaskPostponed(str(postponed), postponed.seconds, priority=PAUSED_PRIORITY)
                self._unavailable.add(rule.destination)
            except VaultUnavailable as error:
                self._postponed = TaskPostponed(str(error), VAULT_RETRY_SECONDS)
                self._unavailable.add(rule.destination)
            except (DomainError, ReplicationError) as error:
                errors.append(self._record_failure(rule, error))
        if errors:
            metrics.REPLICATED.labels("failed").inc()
            failed = replace(record.state, failure=str(errors[0]))
            await self._rows.save_status(row, ReplicationStatus.FAILED, write_state(failed))
            if retried := [error for error in errors if not isinstance(error, PermanentReplicationError)]:
                self._failure = self._failure or f"A version in the bucket {self._bucket.name!r} failed: {retried[0]}"
        elif any(rule.destination in self._unavailable for rule in rules):
            await record.save()
        elif any(rule.destination in record.state.replicas for rule in rules):
            await self._complete(row, record.state)
        elif row.status is not None:  # No rule covers it any more.
            await self._rows.save_status(row, None, write_state(replace(record.state, failure="")))

    def _rules_with_replicas(self, state: ReplicaState, due: Sequence[ReplicationRule]) -> list[ReplicationRule]:
        """Return the rules whose replica still follows the version, although they would no longer copy it."""
        if not state.replicas and not state.untracked:
            return []
        covered = {rule.destination for rule in due}
        rules = [rule for rule in self._replication.rules_of_key(self._key) if rule.destination not in covered]
        return [rule for rule in rules if state.untracked or rule.destination in state.replicas]

    def _record_failure(self, rule: ReplicationRule, error: DomainError | ReplicationError) -> ReplicationError:
        # A damaged version may never become readable, so it must not hold back the newer versions of its key.
        if isinstance(error, DestinationDownError | Unavailable) and not isinstance(
            error, ObjectDamaged | TierCopyDamaged
        ):
            self._unavailable.add(rule.destination)
        return ReplicationError(redact_key(str(error), self._key)) if isinstance(error, DomainError) else error

    async def _complete(self, row: ReplicationVersion, state: ReplicaState) -> None:
        metrics.REPLICATED.labels("replicated").inc()
        if not await self._rows.save_status(
            row, ReplicationStatus.COMPLETED, write_state(ReplicaState(state.replicas))
        ):
            changed = TaskPostponed("A version changed while it was being replicated.", CHANGED_SECONDS)
            self._postponed = self._postponed or changed

    async def _replicate_to(
        self, rule: ReplicationRule, row: ReplicationVersion, record: ReplicaStateTracker, *, create: bool
    ) -> None:
        if row.is_sealed:
            raise PermanentReplicationError("Objects that are encrypted with SSE-KMS or SSE-C are not replicated.")
        destination = await self._destination(rule)
        delegate = await self._context.delegate()
        source = None
        if row.delete_marker:
            await delegate.require_original(self._bucket, self._key)
        else:
            try:
                source = await delegate.open_original(self._bucket, self._key, row.version_id)
            except NoSuchKey, NoSuchVersion:
                return  # It was deleted meanwhile.
        is_replicated, former = partial(self._is_replicated, rule), record.state.replicas.get(rule.destination)
        attempt = ReplicationAttempt(self._bucket, self._key, row, source, delegate, record, is_replicated)
        try:
            await destination.replicate(attempt, rule, create=create)
        except ReplicationError as error:
            if rule.remote and not isinstance(error, PermanentReplicationError):
                await self._context.report_remote((rule, str(error)))
            raise
        # If the replica is unchanged, no request may have been sent.
        if rule.remote and record.state.replicas.get(rule.destination) != former:
            await self._context.report_remote((rule, ""))
        if record.state.undeleted and row.is_current and rule.markers and await destination.is_deleted(self._key):
            raise PermanentReplicationError(
                f"The object was undeleted or restored, but is still deleted in {rule.destination!r}. Write the "
                "object again, or remove the marker there and run `anvil admin replication start`."
            )

    async def _destination(self, rule: ReplicationRule) -> ReplicationDestination:
        if rule.remote:
            remote = await self._context.open_remote(rule)
            return RemoteDestination(remote, rule.destination, self._at_remotes)
        target = await self._context.bucket_named(rule.bucket)
        if target is None or not rule.is_destination(target, self._bucket):
            raise DestinationDownError(
                f"The bucket {rule.bucket!r} that the rule was put for has been deleted. To replicate to a new "
                "bucket of that name, put the replication configuration again."
            )
        return BucketDestination(self._context.sink(target))

    async def _is_replicated(self, rule: ReplicationRule, key: str, version_id: str | None) -> bool:
        try:
            found = await self._context.objects.head(self._bucket, key, version_id)
        except NotFound, MarkerNotAllowed:
            return False
        rules = self._replication.rules_for(key, found.written, found.tags)
        return found.seal is None and any(each.destination == rule.destination for each in rules)
