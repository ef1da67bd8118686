"""Runs the handlers of bucket settings for an operator, who needs no credential and whom no policy restricts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, cast

from starlette.types import Message

from dataplane.access.mandates import Mandate, owner_mandate, owner_principal
from dataplane.contracts.buckets import BucketRecord
from dataplane.ports import Directory, WebhookRegistry
from dataplane.replication.bucket_target import OtherRegions
from s3gateway.admission.inflight import InflightLimits, InflightRequests
from s3gateway.authorization.context import RequestContext
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.operations.call import Call
from s3gateway.operations.handlers import load_handlers
from s3gateway.operations.settings_call import BucketStates, PendingLogs
from s3gateway.routing.table import OPERATIONS
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings

_OPERATIONS: Final = {row.name: row for row in OPERATIONS}


class _OperatorCall(Call):
    __slots__ = ("operator",)
    operator: str

    @property
    def actor(self) -> str:
        return self.operator

    @property
    def mandate(self) -> Mandate:
        return owner_mandate(self.bucket)


def settings_services(
    directory: Directory,
    states: BucketStates,
    settings: GatewaySettings,
    logs: PendingLogs,
    webhooks: WebhookRegistry,
    *,
    regions: OtherRegions,
) -> GatewayServices:
    """Return services that suffice for handlers that take a `SettingsCall`, which hides the rest of the wider types."""
    return GatewayServices(
        directory, cast(Any, states), settings, access_logs=cast(Any, logs), webhooks=webhooks, replica_sender=regions
    )


async def call_as_owner(
    services: GatewayServices,
    name: str,
    bucket: BucketRecord,
    *,
    actor: str,
    query: str = "",
    headers: Mapping[bytes, bytes],
    body: bytes = b"",
) -> Response:
    """Run the named operation as the bucket's tenant. Raises `S3Error` or `DomainError`."""

    async def receive() -> Message:
        return {"type": "http.request", "body": body, "more_body": False}

    operation, headers = _OPERATIONS[name], {**headers, b"content-length": b"%d" % len(body)}
    request = S3Request(operation.method, f"/{bucket.name}".encode(), query.encode(), headers, scheme="https")
    accountless = bucket.tenant_name == services.settings.accountless_tenant
    principal = owner_principal(owner_mandate(bucket), accountless=accountless)
    context = RequestContext("", request, operation, bucket.name, principal=principal, bucket=bucket)
    call = _OperatorCall(context, services, RequestStream(receive), InflightRequests(InflightLimits()).untracked())
    call.operator = actor
    await call.authorization.load_rules(bucket)
    return await load_handlers([operation])[name](call)
