"""Decides which names a request for `/metrics` may learn, by the same token and rules as MinIO's metrics paths."""

from __future__ import annotations

import asyncio
import time
from typing import Final

from starlette.types import Scope

from anvil_site.configuration.options import Options
from anvil_site.observability.private_labels import ALL_NAMES, NO_NAMES, VisibleNames
from control.services.provisioning import DEFAULT_TENANT
from dataplane.access.minio_admin import AdminAction, allows_admin_call
from dataplane.errors import DomainError
from dataplane.ports import Directory
from s3gateway.authorization.condition_values import request_values
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.minio_admin.metrics_token import token_credential
from s3gateway.settings import GatewaySettings

LOOKUP_TIMEOUT_SECONDS: Final = 3.0


async def visible_names(
    options: Options, directory: Directory, settings: GatewaySettings, scope: Scope
) -> VisibleNames:
    """Return the names that the request may learn.

    A token that cannot be verified counts as none, because the metrics matter most while the database is down.
    """
    permitted = ALL_NAMES if options.operator_tenant else VisibleNames(tenant=DEFAULT_TENANT)
    if options.prometheus_auth_type == "public":
        return permitted
    try:
        request = S3Request.from_scope(scope)
        async with asyncio.timeout(LOOKUP_TIMEOUT_SECONDS):
            principal = (await token_credential(directory, request.headers.get(b"authorization", b""))).principal
    except S3Error, DomainError, TimeoutError:
        return NO_NAMES
    if principal.tenant_name != (options.operator_tenant or DEFAULT_TENANT):
        return NO_NAMES
    values = request_values(request, principal, settings, time.time())
    is_allowed = allows_admin_call(principal, AdminAction.PROMETHEUS, (), values, on_own_account=False)
    return permitted if is_allowed else NO_NAMES
