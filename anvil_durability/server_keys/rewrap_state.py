"""The progress of rewrapping in a region, and the rules that decide when previous server keys are no longer needed."""

from __future__ import annotations

import enum
import hashlib
from dataclasses import dataclass, field
from typing import Final

from django.db import connections

from anvil_durability.backup.rows.tables import RESTORE_LEASE
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.server_keys.node_keys import DeploymentKeys, read_deployment_keys
from dataplane.metadata.database.tables import LEASE
from dataplane.metadata.models import LeaseRow

LEASE_NAME: Final = "server-key-rewrap"
# Every restore holds one of these leases, and acquiring a lease increases its token.
_RESTORES: Final = f"""
    SELECT extract(epoch FROM now())::float8, coalesce(sum(token), 0), coalesce(bool_or(expires > now()), false)
    FROM {LEASE} WHERE split_part(name, '/', 1) = '{RESTORE_LEASE}'
    """  # noqa: S608 - the statement is built from constants


class RewrapPhase(enum.StrEnum):
    IDLE = "idle"
    WAITING_FOR_NODES = "waiting-for-nodes"
    WAITING_FOR_RESTORE = "waiting-for-restore"
    REWRAPPING = "rewrapping"
    WAITING_TO_VERIFY = "waiting-to-verify"
    BLOCKED = "blocked"
    COMPLETE = "complete"


@dataclass(slots=True)
class RewrapProgress:
    """The state of the current or last pass over all tables. It is stored in the cursor of the lease."""

    epoch: str
    rings_digest: str = ""
    """The digest of all nodes' keys when the pass began."""
    pass_number: int = 0
    table: str | None = None
    """The table that is being scanned, or None between passes."""
    after: str | None = None
    scanned: int = 0
    found: int = 0
    rewrapped: int = 0
    """The number of values that all passes of this epoch have rewrapped."""
    unreadable: dict[str, int] = field(default_factory=dict)
    unreadable_row: str = ""
    """The table and primary key of one unreadable value."""
    not_before: float = 0.0
    """The earliest start of the next pass, in Unix seconds by the regional database's clock."""

    @property
    def is_verified(self) -> bool:
        """Whether a verification pass, which is any pass after the first, has ended and found nothing to rewrap."""
        return self.table is None and self.pass_number > 1 and not self.found


@dataclass(frozen=True, slots=True)
class RewrapState:
    keys: DeploymentKeys
    progress: RewrapProgress
    is_restoring: bool
    now: float

    @property
    def rings_digest(self) -> str:
        rings = {tuple(sorted(keys.fingerprints.items())) for keys in self.keys.nodes.values()}
        return hashlib.sha256(repr(sorted(rings)).encode()).hexdigest()[:16]

    @property
    def missing_ids(self) -> list[str]:
        """The keys that no node has, although the pass has found rows that need them."""
        return sorted(self.progress.unreadable.keys() - self.keys.configured_ids)

    @property
    def phase(self) -> RewrapPhase:
        progress = self.progress
        if self.keys.agreed is None:
            return RewrapPhase.WAITING_FOR_NODES
        if not self.keys.previous_ids and not self.keys.removed_ids:
            return RewrapPhase.IDLE
        if self.is_restoring:
            return RewrapPhase.WAITING_FOR_RESTORE
        if progress.is_verified and not progress.unreadable:
            return RewrapPhase.COMPLETE if self.keys.previous_ids else RewrapPhase.IDLE
        if self.now >= progress.not_before or (progress.unreadable and progress.rings_digest != self.rings_digest):
            return RewrapPhase.REWRAPPING
        return RewrapPhase.BLOCKED if progress.unreadable else RewrapPhase.WAITING_TO_VERIFY


def read_rewrap_state() -> RewrapState:
    """Read the state of this region. Progress from before the last key change or restore is disregarded."""
    saved = LeaseRow.objects.filter(name=LEASE_NAME).values_list("cursor", flat=True).first()
    keys = read_deployment_keys()
    with connections[REGIONAL_ALIAS].cursor() as cursor:
        cursor.execute(_RESTORES)
        now, restores, is_restoring = cursor.fetchone()
    epoch = f"{keys.epoch}/{restores}"
    progress = RewrapProgress(**saved) if saved and saved["epoch"] == epoch else RewrapProgress(epoch)
    return RewrapState(keys, progress, is_restoring, now)
