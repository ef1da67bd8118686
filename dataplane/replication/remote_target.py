"""Writes and updates replicas in a bucket at a remote S3 endpoint.

Another Anvil preserves version IDs and orders versions by age. Other stores assign their own IDs and order versions by
arrival, so each version's state records the ID of its replica and the attributes that were last sent.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple, Protocol

from dataplane.access.acl import AclGrant, AclGroup, AclPermission, read_acl
from dataplane.contracts.buckets import Retention
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import DomainError
from dataplane.metadata.records.version_ids import id_timestamp
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.replication.attempt import (
    DestinationDownError,
    PermanentReplicationError,
    ReplicationAttempt,
    ReplicationError,
    state_of,
)
from dataplane.replication.replica_state import (
    Replica,
    ReplicaAttribute,
    ReplicaAttributes,
    ReplicaUpdate,
    assumed_sent,
    attributes_of,
    plan_updates,
    write_state,
)
from dataplane.replication.rows import KeyReplicationRows, ReplicationVersion
from dataplane.replication.rules import ReplicationRule

UNVERSIONED: Final = "null"
"""The version id of a replica in a bucket without versioning, where the next version overwrites it."""
MAX_LISTED_VERSIONS: Final = 100_000
"""The maximum number of a key's versions that are searched for a replica whose ID was not recorded."""
_CLOCK_SKEW: Final = timedelta(minutes=15)
_ACL_OMITTED: Final = "The replica is private because the remote does not accept its public ACL."
_TAGS_OMITTED: Final = "The replica lacks the original's tags, which the remote does not keep."
_RETRIED_OMISSIONS: Final = frozenset((_ACL_OMITTED, _TAGS_OMITTED))
_SEAWEEDFS_ID: Final = re.compile("[0-9a-f]{32}")


class VersionsNotKept(ReplicationError):
    """The remote has named a version for a write, but keeps only the newest object, as R2 and Garage do."""


class RemoteVersion(NamedTuple):
    version_id: str
    seen: ReplicaAttributes | None
    """The version's retention, legal hold and presence of tags, or None if the remote's credential cannot read it."""
    is_original: bool = False
    """Whether another Anvil has this version id as a version that is not a replica."""
    etag: str = ""
    """The ETag of a version in another Anvil, if it can be compared with the original's."""


class ListedVersion(NamedTuple):
    version_id: str
    modified: datetime
    delete_marker: bool
    etag: str
    size: int


class ReplicaWriteResult(NamedTuple):
    version_id: str | None
    """The new replica's version ID, or None if the remote already has a version with the requested ID."""
    omitted: tuple[str, ...] = ()


class RemoteBucket(Protocol):
    """A bucket at a remote endpoint. Every method raises `ReplicationError` on failure."""

    async def find(self, attempt: ReplicationAttempt, version_id: str) -> RemoteVersion | None:
        """Look for a replica of the attempt's version. Raises `VersionsNotKept`."""
        ...

    def versions(self, key: str) -> AsyncIterator[ListedVersion]:
        """Yield the versions of a key and its delete markers, each kind with the newest first."""
        ...

    async def is_deleted(self, key: str) -> bool: ...

    async def put(self, attempt: ReplicationAttempt, storage_class: str) -> ReplicaWriteResult:
        """Write the object with its tags and locks, but private; or write the delete marker."""
        ...

    async def lacks_tags(self, key: str, version_id: str, tags: Mapping[str, str]) -> bool:
        """Return whether the version has other tags than these. A key that may not read tags gets False."""
        ...

    async def put_tags(self, key: str, version_id: str, tags: Mapping[str, str]) -> bool:
        """Replace the tags. Return False if the remote does not keep them."""
        ...

    async def put_legal_hold(self, key: str, version_id: str, *, on: bool) -> None: ...

    async def put_retention(
        self, key: str, version_id: str, retention: Retention, *, bypass_governance: bool
    ) -> None: ...

    async def put_acl(self, key: str, version_id: str, canned: str) -> bool:
        """Set a canned ACL, where "" is private. Return False if the remote does not accept a public one."""
        ...


@dataclass(slots=True)
class RemoteKeyState:
    """The state shared by the replication attempts for the versions of one key."""

    rows: KeyReplicationRows
    sends_acls: bool
    listings: dict[str, dict[tuple[bool, str, int], list[ListedVersion]]] = field(default_factory=dict)
    ordered: set[str] = field(default_factory=set)
    """The destinations for which `_keep_order` has run."""
    rows_changed: bool = False
    """Whether the state of a later version was changed, so that rows which were read earlier are outdated."""


def canned_acl(source: ObjectVersion) -> str:
    """Return "public-read" if anyone may read the version. Other grants name tenants, which a remote does not have."""
    grants = read_acl(source.acl, source.owner) if source.acl else ()
    public = {AclGrant(AclGroup.ALL_USERS, each) for each in (AclPermission.READ, AclPermission.FULL_CONTROL)}
    return "" if public.isdisjoint(grants) else "public-read"


class RemoteDestination:
    def __init__(self, remote: RemoteBucket, name: str, shared: RemoteKeyState) -> None:
        self._remote = remote
        self._name = name
        self._shared = shared

    async def is_deleted(self, key: str) -> bool:
        return await self._remote.is_deleted(key)

    async def replicate(self, attempt: ReplicationAttempt, rule: ReplicationRule, *, create: bool) -> None:
        try:
            await self._replicate(attempt, rule, create=create)
        except VersionsNotKept:
            replica = attempt.record.state.replicas.get(self._name, Replica())
            attempt.record.set(self._name, replace(replica, version_ids=(UNVERSIONED,)))
            await self._replicate(attempt, rule, create=create)

    async def _replicate(self, attempt: ReplicationAttempt, rule: ReplicationRule, *, create: bool) -> None:
        source, record = attempt.source, attempt.record
        wanted = ReplicaAttributes()
        if source is not None:
            wanted = attributes_of(source, canned_acl(source) if self._shared.sends_acls else "")
        replica = record.state.replicas.get(self._name, Replica())
        was_overwritten = replica.version_ids == (UNVERSIONED,) and not attempt.row.is_current
        is_current = replica.is_current(wanted) and _RETRIED_OMISSIONS.isdisjoint(replica.omitted)
        if was_overwritten and replica.unsettled & {ReplicaAttribute.LEGAL_HOLD, ReplicaAttribute.RETENTION}:
            raise PermanentReplicationError(f"The version is locked, but {self._name!r} keeps no versions.")
        if was_overwritten or (is_current and not record.state.verify):
            return
        found = await self._find(attempt, replica)
        ids = tuple(each.version_id for each in found)
        resend = replica.overtaken and bool(found) and attempt.replica_id not in ids
        record.set(self._name, replace(replica, version_ids=ids, overtaken=resend) if found else None)
        if found:
            if record.state.verify:
                await self._check_tags(attempt, ids)
            await self._update(attempt, wanted, found)
        if resend or (create and not found):
            await self._write(attempt, rule, wanted, found)

    async def _find(self, attempt: ReplicationAttempt, replica: Replica) -> list[RemoteVersion]:
        state = attempt.record.state
        ids = replica.version_ids or ((attempt.replica_id,) if state.untracked else ())
        found = [version for each in ids if (version := await self._remote.find(attempt, each)) is not None]
        if any(each.seen is None for each in found) and (state.verify or not replica.version_ids):
            if replica.version_ids == (attempt.replica_id,):
                return []  # Another Anvil ignores a version that it has already, so it can be sent again.
            raise PermanentReplicationError(
                f"The replica in {self._name!r} cannot be checked. Allow the remote's key to read and list versions, "
                "then run `anvil admin replication start`."
            )
        if found or replica.version_ids or not state.untracked:
            return found
        matched = await self._match(attempt)
        version = None if matched is None else await self._remote.find(attempt, matched)
        return [] if version is None else [version]

    async def _match(self, attempt: ReplicationAttempt) -> str | None:
        """Return the id of a replica that an older release wrote without recording it.

        It has the version's ETag and size and is not older. Versions with equal content are paired in their order.
        """
        row = attempt.row
        candidates = (await self._listing(attempt.key)).get((row.delete_marker, row.etag, row.size), ())
        ids = [each.version_id for each in candidates if each.modified >= row.created - _CLOCK_SKEW]
        newer = 0
        for twin in await self._shared.rows.identical_versions(row) if ids else ():
            state = state_of(twin)
            claimed = state.replicas.get(self._name, Replica()).version_ids
            ids = [each for each in ids if each not in claimed]
            newer += twin.row_id > row.row_id and state.untracked and not claimed
        return ids[newer] if newer < len(ids) else None

    async def _listing(self, key: str) -> Mapping[tuple[bool, str, int], Sequence[ListedVersion]]:
        if self._name not in self._shared.listings:
            found: dict[tuple[bool, str, int], list[ListedVersion]] = defaultdict(list)
            count = 0
            async for each in self._remote.versions(key):
                if (count := count + 1) > MAX_LISTED_VERSIONS:
                    raise PermanentReplicationError(
                        f"The key has more than {MAX_LISTED_VERSIONS} versions in {self._name!r}."
                    )
                # In Anvil, another id means another version.
                if id_timestamp(each.version_id) is None or _SEAWEEDFS_ID.fullmatch(each.version_id):
                    found[each.delete_marker, each.etag, each.size].append(each)
            self._shared.listings[self._name] = found
        return self._shared.listings[self._name]

    async def _write(
        self,
        attempt: ReplicationAttempt,
        rule: ReplicationRule,
        wanted: ReplicaAttributes,
        earlier: Sequence[RemoteVersion],
    ) -> None:
        overtaken = await self._keep_order(attempt)
        try:
            written = await self._remote.put(attempt, rule.storage_class)
        except (DomainError, ReplicationError) as error:
            if overtaken is not None and not isinstance(error, DestinationDownError):  # Nothing was written.
                await self._shared.rows.save_status(overtaken, overtaken.status, overtaken.state)
                self._shared.ordered.discard(self._name)
            raise
        version_id = written.version_id or attempt.replica_id
        ids = tuple(dict.fromkeys((*(each.version_id for each in earlier), version_id)))
        # Some stores ignore the lock headers of a PUT, so a lock counts only once it was seen or set again.
        set_now = {
            ReplicaAttribute.LEGAL_HOLD: wanted.legal_hold,
            ReplicaAttribute.RETENTION: wanted.retention,
            ReplicaAttribute.ACL: wanted.acl,
        }
        unsettled = frozenset(attribute for attribute, value in set_now.items() if value)
        former = attempt.record.state.replicas.get(self._name, Replica()).sent or ReplicaAttributes()
        sent: ReplicaAttributes | None = replace(wanted, acl=former.acl)  # The ACL is set in a request of its own.
        if written.version_id is None and attempt.source is not None:
            sent = None
        attempt.record.set(self._name, Replica(ids, sent, unsettled, omitted=written.omitted))
        lacks_tags = await self._check_tags(attempt, (version_id,))
        if sent is None or unsettled or lacks_tags:
            await attempt.record.save()
            version = await self._remote.find(attempt, version_id)
            if version is None:
                raise ReplicationError(f"The replica is not in {self._name!r}, although the remote accepted it.")
            await self._update(attempt, wanted, [version])

    async def _check_tags(self, attempt: ReplicationAttempt, version_ids: Sequence[str]) -> bool:
        """Return whether a replica lacks its tags, and if so record that they must be sent.

        Garage drops tags without an error, and so does Ceph 16 in a multipart upload.
        """
        if attempt.source is None or not attempt.source.tags or attempt.replica_id in version_ids:
            return False
        replica = attempt.record.state.replicas[self._name]
        # If the check fails, the tags remain in doubt.
        attempt.record.set(self._name, replace(replica, unsettled=replica.unsettled | {ReplicaAttribute.TAGS}))
        for version_id in version_ids:
            if await self._remote.lacks_tags(attempt.key, version_id, attempt.source.tags):
                return True
        attempt.record.set(self._name, replica)
        return False

    async def _keep_order(self, attempt: ReplicationAttempt) -> ReplicationVersion | None:
        """Before an old version is replicated, mark the newest replicated version to be sent again.

        A remote that orders versions by arrival would otherwise keep the old version as the current one. Return the
        marked version's row as it was before, or None if none was marked.
        """
        if attempt.row.is_current or self._name in self._shared.ordered:
            return None
        self._shared.ordered.add(self._name)
        newest = await self._shared.rows.newest_copied(self._name, attempt.row.row_id)
        if newest is None:
            return None
        state = state_of(newest)
        replica = replace(state.replicas.get(self._name, Replica()), overtaken=True)
        status = ReplicationStatus.PENDING if newest.was_completed else newest.status
        marked = replace(state, replicas={**state.replicas, self._name: replica})
        await self._shared.rows.save_status(newest, status, write_state(marked))
        self._shared.rows_changed = True
        return newest

    async def _update(
        self, attempt: ReplicationAttempt, wanted: ReplicaAttributes, versions: Sequence[RemoteVersion]
    ) -> None:
        """Apply every attribute update that the remote accepts, so that a rejected one cannot block a legal hold."""
        record = attempt.record
        replica = record.state.replicas[self._name]
        sent = replica.sent or assumed_sent(wanted, versions[0].seen or ReplicaAttributes())
        now = datetime.now(UTC)
        steps = [
            (each, step) for each in versions for step in plan_updates(wanted, sent, each.seen, replica.unsettled, now)
        ]
        differs = any(version.etag not in ("", attempt.row.etag) for version in versions)
        if differs or any(version.is_original for version, _ in steps):
            raise PermanentReplicationError(f"{self._name!r} has a different version with the same id.")
        if steps:
            begun = replica.unsettled | {step.attribute for _, step in steps}
            record.set(self._name, replace(replica, sent=sent, unsettled=begun))
            await record.save()
        failures: dict[ReplicaAttribute, ReplicationError] = {}
        omitted = [text for text in replica.omitted if text not in _RETRIED_OMISSIONS]
        kept = wanted
        for version, step in steps:
            try:
                if await self._apply(attempt, version.version_id, step, wanted):
                    continue
                is_acl = step.attribute is ReplicaAttribute.ACL
                kept = replace(kept, acl=sent.acl) if is_acl else replace(kept, tags="")
                omitted.append(_ACL_OMITTED if is_acl else _TAGS_OMITTED)
            except DestinationDownError:
                raise
            except ReplicationError as error:
                failures[step.attribute] = error
        sent = replace(kept, **{attribute.value: getattr(sent, attribute.value) for attribute in failures})
        record.set(self._name, replace(replica, sent=sent, unsettled=frozenset(failures), omitted=tuple(omitted)))
        if failures:
            raise next(iter(failures.values()))

    async def _apply(
        self, attempt: ReplicationAttempt, version_id: str, step: ReplicaUpdate, wanted: ReplicaAttributes
    ) -> bool:
        """Apply one attribute update to a replica. Return False if the remote does not keep a public ACL or tags."""
        assert attempt.source is not None, "a delete marker has no attributes"
        remote, key = self._remote, attempt.key
        match step.attribute:
            case ReplicaAttribute.LEGAL_HOLD:
                await remote.put_legal_hold(key, version_id, on=bool(wanted.legal_hold))
            case ReplicaAttribute.RETENTION:
                assert step.retention is not None
                await remote.put_retention(key, version_id, step.retention, bypass_governance=step.bypass_governance)
            case ReplicaAttribute.ACL:
                return await remote.put_acl(key, version_id, wanted.acl)
            case ReplicaAttribute.TAGS:
                return await remote.put_tags(key, version_id, attempt.source.tags)
        return True
