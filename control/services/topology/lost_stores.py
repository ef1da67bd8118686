"""Finds lost stores: those whose node reports a fault, is down, or has not seen them work for several minutes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from django.utils.timezone import localtime

from control.deployment import get_deployment_or_none
from control.models import Store
from control.services.topology.node_names import name_of
from control.services.topology.nodes import LOST_AFTER_SECONDS
from dataplane.contracts.storage import StoreState
from dataplane.shards.store.store_health import FaultReason

HEALTHY: Final = "ok"
NODE_DOWN: Final = "node_down"
UNSEEN: Final = "unseen"
REASONS: Final = (*(reason.value for reason in FaultReason), NODE_DOWN, UNSEEN)
LOSS_FIELDS: Final = (
    "number",
    "state",
    "path",
    "fault",
    "fault_detail",
    "fault_reported_at",
    "last_seen_at",
    "created_at",
    "node__node_id",
    "node__hostname",
    "node__started_at",
)
"""The fields that `loss_of` reads."""

_REPLACE = "If the drive has failed, mount an empty one at this path, or remove it (`anvil admin stores remove`)."
_CONFIRM = "Then choose Replace on the console's Repair page, or run `anvil admin stores replace` with this path."
_ADVICE: Final[dict[str, str]] = {
    FaultReason.MISSING: f"Mount it. If it has failed, create the directory on a new drive. {_CONFIRM}",
    FaultReason.EMPTY: f"Mount it. If the drive is new, give it to the node's account. {_CONFIRM}",
    FaultReason.FOREIGN: "Mount the right drive at this path, and keep the other one as it is.",
    FaultReason.DAMAGED: f"Check its file system. {_REPLACE}",
    FaultReason.READ_ONLY: f"Check the kernel log, repair the file system and mount it read-write. {_REPLACE}",
    FaultReason.IO_ERROR: f"Check the kernel log and the directory's permissions. {_REPLACE}",
    FaultReason.HANGING: f"Check the kernel log, and thaw the file system if it is frozen. {_REPLACE}",
    FaultReason.DETACHED: "Mount it, list it in STORAGE_PATH and restart the node, or remove it "
    "(`anvil admin stores remove`).",
}
_GENERAL_ADVICE = "Mount it or start its node; if it is lost, replace or remove it (`anvil admin stores`)."


@dataclass(frozen=True, slots=True)
class LostStore:
    number: int
    node: str
    """The host name, or the id if the node has none."""
    node_id: str
    path: str
    """The storage path, which is empty if the node runs a release that does not report paths."""
    reason: str
    """The reason for the loss: one of `REASONS`, unless a later release reported it."""
    detail: str
    node_name: str = ""
    """The node's name for messages, if it is known."""

    @property
    def is_readable(self) -> bool:
        """Whether the store's shards can still be read, in which case it degrades no objects."""
        return self.reason == FaultReason.READ_ONLY

    @property
    def text(self) -> str:
        where = f" at {self.path}" if self.path else ""
        return f"Drive {self.number}{where} on the node {self.node_name or self.node} is lost: {self.detail}."

    @property
    def advice(self) -> str:
        return _ADVICE.get(self.reason, _GENERAL_ADVICE)

    @property
    def message(self) -> str:
        return f"{self.text} {self.advice}"


def find_lost(region: str) -> list[LostStore]:
    """Return the lost stores of the region by number, without those that were removed."""
    rows = Store.objects.select_related("node").only(*LOSS_FIELDS).filter(region__name=region).order_by("number")
    down = down_nodes()
    return [lost for row in rows if (lost := loss_of(row, down)) is not None]


def lost_stores(region: str) -> frozenset[int]:
    """Return the numbers of the stores whose shards cannot be read."""
    return frozenset(lost.number for lost in find_lost(region) if not lost.is_readable)


def down_nodes() -> frozenset[str]:
    """Return the IDs of the nodes that this node cannot reach. Suspect nodes may still respond and are excluded."""
    deployment = get_deployment_or_none()
    view = deployment.members() if deployment is not None else None
    if view is None:
        return frozenset()
    return frozenset((*view.apart, *(member.node_id for member in view.members if not member.is_present)))


def loss_of(store: Store, down: frozenset[str]) -> LostStore | None:
    """Return why the store is lost, or None if it works or was removed. `down` comes from `down_nodes`."""
    if store.state == StoreState.REMOVED:
        return None
    if store.node.node_id in down:
        return lost_store(store, NODE_DOWN, "its node is down or unreachable")
    recorded = recorded_loss(store)
    if recorded is not None and not recorded.is_readable:
        return recorded
    seen = store.last_seen_at
    if (datetime.now(UTC) - (seen or store.created_at)).total_seconds() > LOST_AFTER_SECONDS:
        since = "it was registered" if seen is None else f"{localtime(seen):%Y-%m-%d %H:%M %Z}"
        return lost_store(store, UNSEEN, f"it has not been seen since {since}")
    return recorded


def recorded_loss(store: Store) -> LostStore | None:
    """Return the fault that the store's node reports, if any."""
    reported, seen = store.fault_reported_at, store.last_seen_at
    if not store.fault or reported is None:
        return None
    # A node that was rolled back to a version without these reports would never clear the last one.
    if seen is not None and reported < store.node.started_at < seen:
        return None
    return lost_store(store, store.fault, store.fault_detail)


def lost_store(store: Store, reason: str, detail: str) -> LostStore:
    node = store.node
    return LostStore(
        store.number, node.hostname or node.node_id, node.node_id, store.path, reason, detail, name_of(node)
    )


def usable_stores(stores: Iterable[Store]) -> list[Store]:
    """Return those of the stores whose free space counts: they are active and not lost."""
    down = down_nodes()
    return [each for each in stores if each.state == StoreState.ACTIVE and loss_of(each, down) is None]
