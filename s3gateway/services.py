"""The dependencies of the request pipeline and its handlers. Add new ones here and where `Services` is constructed."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from s3gateway.settings import GatewaySettings

if TYPE_CHECKING:
    from dataplane.objects.store import ObjectStore
    from dataplane.personaldb.groups import PersonalDbs
    from dataplane.ports import Accounts, Directory, WebhookDesk
    from dataplane.relations.port import HeldPermissions
    from dataplane.search.semantic import SemanticSearches
    from dataplane.search.service import Searches
    from dataplane.search.vectors.store import VectorStore
    from dataplane.telemetry.traffic import Traffic
    from dataplane.watch.watches import Watches
    from s3gateway.access_logs.recorder import AccessLogs
    from s3gateway.regions.relay import Relay
    from s3gateway.regions.relay_header import RelayKeys
    from s3gateway.select.queries import Queries


@dataclass(frozen=True, slots=True)
class Services:
    """The services of one worker. A feature whose service is None is disabled."""

    directory: Directory
    objects: ObjectStore
    settings: GatewaySettings
    accounts: Accounts | None = None
    """The implementation of IAM and STS."""
    access_logs: AccessLogs | None = None
    webhooks: WebhookDesk | None = None
    watches: Watches | None = None
    queries: Queries | None = None
    """The runner of S3 Select queries."""
    searches: Searches | None = None
    semantic: SemanticSearches | None = None
    """The semantic document search, which requires an embedding server."""
    permissions: HeldPermissions | None = None
    """The source of relationship-based permissions. Without it, enabling relationships on a bucket has no effect."""
    vectors: VectorStore | None = None
    """The store behind S3 Vectors."""
    personal_dbs: PersonalDbs | None = None
    """The shared SQLite databases that are stored in buckets."""
    relay: Relay | None = None
    """The proxy for buckets in other regions. Without it, clients are redirected."""
    relay_keys: RelayKeys | None = None
    """The keys that verify requests forwarded by a node in another region."""
    traffic: Traffic | None = None
    """The request counters behind the traffic charts."""
