"""The dependencies of the request pipeline and its handlers.

Add new ones here and where `GatewayServices` is constructed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from dataplane.contracts.minio_admin import MinioMonitoring
from dataplane.usage.meter import UsageMeter
from s3gateway.settings import GatewaySettings

if TYPE_CHECKING:
    from dataplane.objects.store import ObjectStore
    from dataplane.personaldb.groups import PersonalDbStore
    from dataplane.ports import Accounts, Directory, WebhookRegistry
    from dataplane.relations.port import PermissionSource
    from dataplane.replication.bucket_target import OtherRegions
    from dataplane.search.semantic import SemanticSearchService
    from dataplane.search.service import SearchService
    from dataplane.search.vectors.store import VectorStore
    from dataplane.tables.catalog import TableCatalog
    from dataplane.telemetry.traffic import TrafficCounter
    from dataplane.watch.watches import WatchManager
    from s3gateway.access_logs.recorder import AccessLogRecorder
    from s3gateway.admission.inflight import InflightRequest
    from s3gateway.http.response import Response
    from s3gateway.http.stream import RequestStream
    from s3gateway.regions.receiver import RegionReceiver
    from s3gateway.regions.relay import RegionRelay
    from s3gateway.select.queries import QueryRunner


@dataclass(frozen=True, slots=True)
class GatewayServices:
    """The services of one worker. A feature whose service is None is disabled."""

    directory: Directory
    objects: ObjectStore
    settings: GatewaySettings
    accounts: Accounts | None = None
    """The implementation of IAM and STS."""
    access_logs: AccessLogRecorder | None = None
    webhooks: WebhookRegistry | None = None
    watches: WatchManager | None = None
    queries: QueryRunner | None = None
    """The runner of S3 Select queries."""
    searches: SearchService | None = None
    semantic: SemanticSearchService | None = None
    """The semantic document search, which requires an embedding server."""
    permissions: PermissionSource | None = None
    """The source of relationship-based permissions. Without it, enabling relationships on a bucket has no effect."""
    vectors: VectorStore | None = None
    """The store behind S3 Vectors."""
    tables: TableCatalog | None = None
    """The Iceberg catalog."""
    personal_dbs: PersonalDbStore | None = None
    """The shared SQLite databases that are stored in buckets."""
    relay: RegionRelay | None = None
    """The proxy for buckets in other regions. Without it, clients are redirected."""
    receiver: RegionReceiver | None = None
    """The verifier of the requests that other regions forward."""
    replica_sender: OtherRegions | None = None
    """The way to the destinations of replication rules in other regions."""
    replica_receiver: Callable[[RequestStream, InflightRequest], Awaitable[Response]] | None = None
    """The writer of the replicas that other regions send."""
    monitoring: MinioMonitoring | None = None
    traffic: TrafficCounter | None = None
    """The request counters behind the traffic charts."""
    meter: UsageMeter = field(default_factory=UsageMeter)
    """The counters behind the usage report."""
