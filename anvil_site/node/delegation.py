"""Connects background jobs to the gateway's write path, and sets up access logging for workers and the steward."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import NamedTuple

from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import former_region_names
from anvil_site.node.engine import Engine
from control.deployment import get_deployment
from control.directory.lookups import DjangoDirectory
from control.relations.adapter import DjangoPermissions
from dataplane.metadata.journal.access_log_rows import AccessLogRows
from dataplane.objects.delegation import DelegateFactory
from dataplane.objects.store import writable
from s3gateway.access_logs.delivery import LogDelivery
from s3gateway.access_logs.recorder import AccessLogRecorder
from s3gateway.delegation.delegates import GatewayDelegates
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings


class Delegation(NamedTuple):
    delegates: DelegateFactory
    log_delivery: LogDelivery


def open_access_logs(
    options: Options, engine: Engine, directory: DjangoDirectory, settings: GatewaySettings
) -> AccessLogRecorder:
    """Return the access log recorder of a process. Close it before the engine and the directory."""
    rows = AccessLogRows(engine.metadata.pool)
    delegates = GatewayDelegates(GatewayServices(directory, writable(engine.objects), settings), directory)
    delivery = LogDelivery(rows, directory, delegates.put_access_log, region=options.region)
    roll_seconds = round(options.access_log_roll_seconds)
    return AccessLogRecorder(
        rows, directory, delivery, settings, roll_seconds=roll_seconds, is_database_full=engine.is_database_full
    )


@asynccontextmanager
async def open_delegation(options: Options, engine: Engine, node_id: str) -> AsyncIterator[Delegation]:
    """Yield the steward's write path. Its directory gets no change notifications, so it caches for one second."""
    deployment = get_deployment()
    directory = DjangoDirectory(
        key_ring=deployment.key_ring,
        vault=deployment.vault,
        regional=deployment.regional,
        prepare=options.prepared_statements,
        accountless_tenant=options.accountless_tenant,
    )
    permissions = DjangoPermissions()
    # A mandate holds the client's own address, so no proxy is involved here.
    settings = GatewaySettings(
        former_regions=former_region_names(),
        region=options.region,
        accountless_tenant=options.accountless_tenant,
        proxy_tls_version=options.proxy_tls_version,
        host_id=node_id,
        compresses_by_default=bool(options.compress_objects),
        encrypts_at_rest=options.encrypt_at_rest,
    )
    access_logs = open_access_logs(options, engine, directory, settings)
    services = GatewayServices(
        directory, writable(engine.objects), settings, access_logs=access_logs, permissions=permissions
    )
    try:
        yield Delegation(GatewayDelegates(services, directory), access_logs.delivery)
    finally:
        await access_logs.close()
        permissions.close()
        directory.close()
