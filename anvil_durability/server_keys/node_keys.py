"""Records the server keys with which each node has started.

Rewrapping waits until the nodes agree, and `key_check` refuses processes with other keys. The records are rows of the
global lease table that no process holds. They contain fingerprints, never keys.
"""

from __future__ import annotations

import logging
import secrets
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from django.db import connections, router
from django.db.models import Model
from django.utils import timezone

from control.models import Lease, Node
from control.models.node import NodeState
from dataplane.crypto.fingerprints import fingerprint_of

logger = logging.getLogger("anvil_durability.server_keys.node_keys")

_USED_PREFIX: Final = "server-key-used/"
_NODE_PREFIX: Final = "server-keys/"
_EPOCH: Final = "server-key-epoch"


@dataclass(frozen=True, slots=True)
class NodeKeys:
    """The server keys of a node. The default value stands for a node whose keys are unknown."""

    current_id: str = ""
    fingerprints: dict[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, current_id: str, keys: Mapping[str, bytes]) -> NodeKeys:
        return cls(current_id, {key_id: fingerprint_of(key) for key_id, key in keys.items()})

    @property
    def current(self) -> str:
        """The ID and fingerprint of the current key, which distinguishes two keys that were given the same ID."""
        return f"{self.current_id} ({self.fingerprints[self.current_id]})" if self.current_id else ""


@dataclass(frozen=True, slots=True)
class UsedKey:
    """The key that a node has last started with under some ID."""

    fingerprint: str
    is_checked: bool
    """Whether a node has encrypted with the key after comparing it with the deployment's. Version 0.2 did not."""


@dataclass(frozen=True, slots=True)
class DeploymentKeys:
    nodes: dict[str, NodeKeys]
    """The keys of the nodes of all regions by node ID, including stopped nodes."""
    epoch: str
    """A value that changes whenever a node may have encrypted with another key than the agreed one."""
    used: dict[str, UsedKey]
    """All keys that any node has ever had, by ID."""

    @property
    def used_ids(self) -> frozenset[str]:
        return frozenset(self.used)

    @property
    def configured_ids(self) -> set[str]:
        return {name for keys in self.nodes.values() for name in keys.fingerprints}

    @property
    def removed_ids(self) -> list[str]:
        return sorted(self.used_ids - self.configured_ids)

    @property
    def agreed(self) -> NodeKeys | None:
        """The keys of any one node if all nodes have the same current key, and otherwise None."""
        current = {keys.current for keys in self.nodes.values()}
        return next(iter(self.nodes.values())) if len(current) == 1 and all(current) else None

    @property
    def previous_ids(self) -> list[str]:
        return sorted({name for keys in self.nodes.values() for name in keys.fingerprints if name != keys.current_id})


def record_node_keys(node_id: str, current_id: str, keys: Mapping[str, bytes]) -> None:
    """Record the keys of a starting node. Call this after `KeyCheck` has accepted them."""
    own = NodeKeys.of(current_id, keys)
    if not Lease.objects.filter(name=_EPOCH, cursor__key=own.current).exists():
        _store(_EPOCH, {"key": own.current, "epoch": secrets.token_hex(8)})
    _store(_NODE_PREFIX + node_id, asdict(own))
    for key_id, fingerprint in own.fingerprints.items():
        record = Lease.objects.filter(name=_USED_PREFIX + key_id).values_list("cursor", flat=True).first() or {}
        earlier = record.get("fingerprint")
        if earlier not in (None, fingerprint):
            logger.warning(
                "A server key differs from the one last used under its ID. Data needs the key that it was written "
                "with, so a new key must have a new ID",
                extra={"key_id": key_id},
            )
        # A key that is only being distributed for a rotation stays unchecked, so that a mistake can be corrected.
        # One that takes over a checked ID is checked too, because the secrets under that ID have been given up.
        if key_id == current_id or earlier != fingerprint:
            is_checked = key_id == current_id or bool(record.get("checked"))
            _store(_USED_PREFIX + key_id, {"fingerprint": fingerprint, "checked": is_checked})


def read_deployment_keys() -> DeploymentKeys:
    """Read the records. A database that is empty or older than version 0.1 has none."""
    if "state" not in existing_columns(Node):
        return DeploymentKeys({}, "", {})
    stored = dict(Lease.objects.filter(name__startswith="server-key").values_list("name", "cursor"))
    nodes, removed = {}, []
    recorded = (name.removeprefix(_NODE_PREFIX) for name in stored if name.startswith(_NODE_PREFIX))
    # The nodes of a deleted region have records, but no rows.
    states = dict.fromkeys(recorded, NodeState.REMOVED.value) | dict(Node.objects.values_list("node_id", "state"))
    for node_id, state in states.items():
        keys = NodeKeys(**stored.get(_NODE_PREFIX + node_id) or {})
        if state == NodeState.REMOVED:
            removed.append(keys.current)
        else:
            nodes[node_id] = keys
    # Removing a node that used another key ends a disagreement without any restart.
    in_use = {keys.current for keys in nodes.values()}
    removed_with_other_key = sum(current not in in_use for current in removed)
    used = {
        name.removeprefix(_USED_PREFIX): UsedKey(value["fingerprint"], value.get("checked", False))
        for name, value in stored.items()
        if name.startswith(_USED_PREFIX) and value
    }
    return DeploymentKeys(nodes, f"{(stored.get(_EPOCH) or {}).get('epoch')}/{removed_with_other_key}", used)


def existing_columns(model: type[Model]) -> set[str]:
    """Return the columns that the model's table has now, because keys are checked before the migrations run."""
    with connections[router.db_for_write(model)].cursor() as cursor:
        query = "SELECT attname FROM pg_attribute WHERE attrelid = to_regclass(%s) AND NOT attisdropped"
        cursor.execute(query, [model._meta.db_table])
        return {name for (name,) in cursor.fetchall()}


def _store(name: str, value: Mapping[str, Any]) -> None:
    row = Lease(name=name, holder="", token=0, expires=timezone.now(), cursor=value)
    Lease.objects.bulk_create([row], update_conflicts=True, unique_fields=["name"], update_fields=["cursor"])
