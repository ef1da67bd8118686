"""Reads and writes the node record, which identifies the primary store and the current mirrors.

Every store has a copy in `recovery/node.json`. Each change increments the serial number. Each recovery starts a new
generation, which fences the previous database: a store is never used as primary while another store shows a newer
generation.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from anvil_durability.databases.mirrors.placement import tolerated_losses
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageError

RECOVERY_DIRECTORY = "recovery"
FORMAT = 1
CLUSTER_FORMAT = 2
"""The format of a cluster member's record. Versions that would start its database as a single node refuse it."""
STANDALONE = "standalone"
REPLICATED = "replicated"
_FILE = "node.json"
_OUTDATED_FILE = "node.outdated"


@dataclasses.dataclass(frozen=True, slots=True)
class NodeRecord:
    node_id: str
    primary: str
    """The id of the primary store."""
    stores: Mapping[str, str]
    """The storage paths by store id."""
    database: str = ""
    """The system identifier of the embedded database; empty if the node never had one."""
    mirrors: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The store ids of the mirrors that hold every acknowledged commit, by mirror id."""
    serial: int = 0
    generation: int = 1
    generation_id: str = dataclasses.field(default_factory=lambda: secrets.token_hex(8))
    history: Mapping[str, int] = dataclasses.field(default_factory=dict)
    """The last serial number of each earlier generation, by generation id."""
    epoch: int = 0
    """The number of times an operator has accepted data loss. A higher epoch overrides all earlier records."""
    cluster: str = ""
    """`STANDALONE` for the only database node of a cluster, `REPLICATED` for other members, and otherwise empty."""

    @property
    def rank(self) -> tuple[int, int, int]:
        """The sort key of the record, which is higher for newer records."""
        return self.epoch, self.generation, self.serial

    @property
    def quorum(self) -> int:
        """The number of stores that a recovery needs: a majority, or half if erasure coding tolerates losing half."""
        count = len(self.stores)
        return min(count // 2 + 1, count - tolerated_losses(count))

    def changed(self, **changes: Any) -> NodeRecord:
        """Return the record with these values, and with the next serial number if any of them is new."""
        record = dataclasses.replace(self, **changes)
        return self if record == self else dataclasses.replace(record, serial=self.serial + 1)

    def next_generation(self, **changes: Any) -> NodeRecord:
        history = {**self.history, self.generation_id: self.serial}
        return self.changed(
            generation=self.generation + 1, generation_id=secrets.token_hex(8), history=history, **changes
        )

    def descends_from(self, other: NodeRecord) -> bool:
        """Return whether `other` is this record or an earlier state of it."""
        last_serial = (
            self.serial if other.generation_id == self.generation_id else self.history.get(other.generation_id)
        )
        return other.node_id == self.node_id and last_serial is not None and other.serial <= last_serial

    def conflicts_with(self, other: NodeRecord, store_id: str) -> bool:
        """Return whether the record `other`, read from store `store_id`, shows a split brain.

        That means that a store has served as primary in a history that this record does not continue. Records are
        written to the primary store last, so a record that names its own store as primary was in force.
        """
        is_rival = other.node_id == self.node_id and other.epoch >= self.epoch and not self.descends_from(other)
        return is_rival and (other.primary == store_id or other.rank[:2] > self.rank[:2])


def read_record(store: Path) -> tuple[NodeRecord | None, bool]:
    """Return the store's record, or None if it is missing or damaged, and whether it is marked as outdated.

    Raises OSError, or `StorageError` for a record of a later version.
    """
    for name in (_FILE, _OUTDATED_FILE):
        path = store / RECOVERY_DIRECTORY / name
        try:
            return decode_record(path.read_bytes(), path), name == _OUTDATED_FILE
        except FileNotFoundError:
            continue
    return None, False


def decode_record(content: bytes, path: Path) -> NodeRecord | None:
    try:
        document = json.loads(content)
        if document.pop("checksum") != _checksum(document):
            return None
    except ValueError, KeyError, AttributeError, TypeError, RecursionError:
        return None
    if (found := document.pop("format", None)) not in (FORMAT, CLUSTER_FORMAT):
        raise StorageError(
            f"{path} has the format {found}, and this version of Anvil reads the formats up to {CLUSTER_FORMAT}. "
            "Start the version that wrote it."
        )
    return NodeRecord(**document)


def write_record(store: Path, record: NodeRecord) -> None:
    """Replace the store's record. If that fails, as on a full drive, mark the old one as outdated. Raises OSError."""
    directory = store / RECOVERY_DIRECTORY
    document = {"format": CLUSTER_FORMAT if record.cluster else FORMAT, **dataclasses.asdict(record)}
    if not record.cluster:
        del document["cluster"]
    content = json.dumps({**document, "checksum": _checksum(document)}, indent=1).encode() + b"\n"
    try:
        write_private(directory / _FILE, content, inherit_owner=True)
    except OSError:
        if (directory / _FILE).exists():
            (directory / _FILE).rename(directory / _OUTDATED_FILE)
        raise
    (directory / _OUTDATED_FILE).unlink(missing_ok=True)


def _checksum(document: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(document, sort_keys=True).encode()).hexdigest()
