"""Declares the part of `Call` that the handlers of bucket settings may use.

`anvil apply` runs these handlers without a storage engine, and provides only the services that are named here.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Protocol

from dataplane.access.mandates import Mandate
from dataplane.contracts.buckets import BucketRecord, BucketState, DefaultRetention, DocumentKind, Versioning
from dataplane.ports import Directory, WebhookRegistry
from dataplane.replication.bucket_target import OtherRegions
from s3gateway.authorization.context import RequestContext
from s3gateway.authorization.stages import Authorization
from s3gateway.body.request_body import RequestBody
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.settings import GatewaySettings
from s3gateway.shapes.rules.logging_rule import LoggingRule
from s3gateway.xml.reader import Element


class BucketStates(Protocol):
    """The part of `ObjectStore` that concerns a bucket's settings."""

    async def bucket_state(self, bucket: BucketRecord, /) -> BucketState: ...
    async def has_public_versions(self, bucket: BucketRecord, /) -> bool: ...
    async def set_versioning(self, bucket: BucketRecord, versioning: Versioning, /) -> None: ...
    async def set_object_lock(self, bucket: BucketRecord, default: DefaultRetention | None, /) -> None: ...
    async def tier_names(self) -> Collection[str]: ...


class PendingLogs(Protocol):
    """The part of `AccessLogRecorder` that a change of a bucket's logging needs."""

    @property
    def roll_seconds(self) -> int: ...
    async def flush(self, bucket: BucketRecord, rule: LoggingRule, *, even_empty: bool) -> str | None: ...


class SettingsServices(Protocol):
    @property
    def access_logs(self) -> PendingLogs | None: ...
    @property
    def webhooks(self) -> WebhookRegistry | None: ...
    @property
    def replica_sender(self) -> OtherRegions | None: ...


class SettingsCall(Protocol):
    authorization: Authorization
    context: RequestContext
    directory: Directory
    request: S3Request
    settings: GatewaySettings

    @property
    def objects(self) -> BucketStates: ...
    @property
    def services(self) -> SettingsServices: ...
    @property
    def bucket(self) -> BucketRecord: ...
    @property
    def key(self) -> str: ...
    @property
    def tenant_id(self) -> int | None: ...
    @property
    def actor(self) -> str: ...
    @property
    def mandate(self) -> Mandate: ...
    @property
    def body(self) -> RequestBody: ...
    async def xml_body(self, limit_bytes: int | None = None) -> Element: ...
    async def document_response(self, kind: DocumentKind, absent: str, name: str = "") -> Response: ...
    async def store_document(self, kind: DocumentKind, document: bytes | None, name: str = "") -> None: ...
    async def audit(self, action: str, after: Mapping[str, object]) -> None: ...
    async def find_bucket(self, name: str) -> BucketRecord: ...
