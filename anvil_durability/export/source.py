"""Defines what an export selects, and what it needs from its source."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.storage import StoreRecord
from dataplane.crypto.envelope import Envelope
from dataplane.shards.reading.reader import ShardReader
from dataplane.tiers.store import TierStore
from dataplane.transport.local import LocalTransport


class ExportFailed(Exception):
    """An export cannot begin or continue. The message gives the remedy."""


@dataclass(frozen=True, slots=True)
class ExportSource:
    urls: Mapping[str, str]
    """The URLs of the databases by alias."""
    region: str
    stores: Sequence[StoreRecord]
    open_reader: Callable[[LocalTransport, Envelope, TierStore], ShardReader]
    verify: Callable[[ObjectVersion], None] | None = None
    """Checks content that a read does not authenticate. It blocks, and raises `BackupFailed`."""
    remedy: str = ""
    """The advice that is appended to the error for an unreadable object."""


@dataclass(frozen=True, slots=True)
class ExportRequest:
    buckets: Sequence[str] = ()
    """The names of the buckets, or none for all."""
    prefix: str = ""
    with_versions: bool = False
    with_metadata: bool = False
