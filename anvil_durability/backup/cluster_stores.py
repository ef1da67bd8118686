"""Defines how backups and restores reach the stores of a cluster. The node supplies the functions that open them."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Final

from anvil_durability.options import DurabilityOptions
from dataplane.contracts.storage import BlobRecord
from dataplane.errors import ObjectDamaged, TierUnavailable
from dataplane.metadata.database.pool import MetadataPool
from dataplane.shards.reading.coded_segments import read_content
from dataplane.shards.reading.fragments import TooFewFragmentsError
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.tiers.store import TierStore
from dataplane.transport.base import ShardTransport
from dataplane.usage.quotas import ShareOf

UNREADABLE: Final = (ObjectDamaged, TierUnavailable, TooFewFragmentsError)
"""The errors with which the cluster fails to return a blob's content."""


@dataclass(frozen=True, slots=True)
class ClusterStores:
    """The regional database, and the transport to the stores of this node and its live peers."""

    pool: MetadataPool
    transport: ShardTransport
    tiers: TierStore

    def read_content(self, blob: BlobRecord) -> AsyncGenerator[bytes]:
        """Yield a blob's encrypted segments. Raises `TooFewFragmentsError` or `TierUnavailable`."""
        return self.tiers.segments(blob) if blob.is_remote else read_content(self.transport, blob)


OpenStores = Callable[[], AbstractAsyncContextManager[ClusterStores]]


@dataclass(frozen=True, slots=True)
class BackupSource:
    """The cluster that is backed up, as one of its nodes sees it. That node may be stopped."""

    options: DurabilityOptions
    version: str
    """The version of Anvil, which the manifest records."""
    open_stores: OpenStores
    missing_server_keys: Callable[[], list[str]]
    """Returns the IDs of the keys that rows are known to need and that no node has."""


@dataclass(frozen=True, slots=True)
class RestoreDestination:
    """The running cluster into which a backup is restored."""

    options: DurabilityOptions
    open_stores: OpenStores
    write_settings: WriteSettings
    share_of: ShareOf
    """The lookup of a tenant's buckets, for its quota."""
