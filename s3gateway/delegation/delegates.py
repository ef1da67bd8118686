"""Lets background jobs read and write objects on behalf of a principal, with the checks of an S3 request.

This module implements `dataplane.objects.delegation`. A mandate is the stored record of the identity that a job acts
as.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from dataplane.access.mandates import Mandate, MandateKind, acting_principal, owner_mandate, owner_principal
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.identity import SessionSource
from dataplane.contracts.objects import NO_CONDITIONS, DeleteItem, ObjectVersion, WriteConditions
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied, CustomerKeyNeeded, DomainError
from dataplane.objects.bytes_body import BytesBody
from dataplane.objects.delegation import IsReplicated
from dataplane.objects.reread import ForeignContent
from s3gateway.admission.inflight import InflightLimits, InflightRequests
from s3gateway.delegation import replicas
from s3gateway.delegation.calls import DelegatedCalls
from s3gateway.delegation.inert_metadata import inert_metadata
from s3gateway.http.errors import S3Error
from s3gateway.operations.bucket_replication import require_destination
from s3gateway.operations.call import Call
from s3gateway.operations.new_object import new_object
from s3gateway.operations.sse import is_sse_c, unseal_version
from s3gateway.services import GatewayServices


class IdentityLookup(Protocol):
    """Looks up the apps, roles and buckets that mandates and stored work refer to. None means deleted or disabled."""

    async def app(self, app_id: int) -> Principal | None: ...

    async def key_principal(self, access_key: str) -> Principal | None: ...

    async def role(self, role_id: int) -> Principal | None: ...

    async def administrator(self, tenant_id: int) -> Principal | None: ...

    async def has_access(self, source: SessionSource) -> bool: ...

    async def is_administrator(self, user_id: int, tenant_id: int) -> bool: ...

    async def bucket_by_id(self, bucket_id: int) -> BucketRecord | None: ...


class GatewayDelegates:
    def __init__(self, services: GatewayServices, identities: IdentityLookup) -> None:
        self._services = services
        self._identities = identities
        self._flights = InflightRequests(InflightLimits())

    async def bucket(self, bucket_id: int) -> BucketRecord | None:
        found = await self._identities.bucket_by_id(bucket_id)
        return found if found is not None and found.region == self._services.settings.region else None

    async def acting_for(self, mandate: Mandate) -> GatewayDelegate:
        return GatewayDelegate(await self._calls(mandate))

    async def check_destination(
        self, mandate: Mandate, bucket: BucketRecord, prefixes: Sequence[tuple[str, bool]]
    ) -> None:
        """Raise the `S3Error` with which PutBucketReplication refuses the bucket as a destination, if any."""
        try:
            calls = await self._calls(mandate)
        except AccessDenied as error:
            raise S3Error("AccessDenied", str(error)) from None
        await require_destination(calls.call("PutBucketReplication", bucket), bucket, prefixes)

    async def put_access_log(self, bucket: BucketRecord, key: str, data: bytes) -> None:
        """Store a log object that the logging service was allowed to deliver. It belongs to the bucket's owner.

        `dataplane/access/exemptions.py` gives the reasons why no quota applies and why the write is not logged.
        """
        headers = {b"content-type": b"text/plain"}
        calls = await self._calls(owner_mandate(bucket))
        unlogged = replace(calls, services=replace(self._services, access_logs=None))
        async with unlogged.logged_call("PutObject", replace(bucket, quotas=None), key, headers) as call:
            await _store(call, data)

    async def _calls(self, mandate: Mandate) -> DelegatedCalls:
        return DelegatedCalls(self._services, self._flights, mandate, await self._principal(mandate))

    async def _principal(self, mandate: Mandate) -> Principal | None:
        match mandate.mandator:
            case MandateKind.ANONYMOUS:
                return None
            case MandateKind.BUCKET_OWNER:
                accountless = mandate.tenant_name == self._services.settings.accountless_tenant
                return owner_principal(mandate, accountless=accountless)
            case MandateKind.APP if mandate.service_account is not None:
                identity: Principal | None = await self._service_account(*mandate.service_account)
            case MandateKind.APP:
                identity = await self._identities.app(mandate.identity_id)
            case MandateKind.ROLE:
                identity = await self._identities.role(mandate.identity_id)
            case MandateKind.ADMINISTRATOR:
                identity = await self._identities.administrator(mandate.tenant_id)
            case MandateKind.UNKNOWN:
                raise AccessDenied(f"This node cannot read {mandate.actor}. Upgrade the node.")
        if identity is None or (identity.tenant_id, identity.tenant_name) != (mandate.tenant_id, mandate.tenant_name):
            raise AccessDenied(
                f"{mandate.actor} ordered this work and has been deleted or disabled. Enable it, or put the "
                "configuration again with another credential."
            )
        if mandate.session is not None and not await self._identities.has_access(mandate.session.source):
            raise AccessDenied(
                f"{mandate.actor} requested this work, and the user who assumed that role has lost access. Put the "
                "configuration again with another credential."
            )
        user_id = mandate.administrator_id
        if user_id and not await self._identities.is_administrator(user_id, mandate.tenant_id):
            raise AccessDenied(
                f"An administrator requested this work in the console as {mandate.actor}, and has lost access. Save "
                "the configuration again as another administrator, or put it with an app's key."
            )
        return acting_principal(mandate, identity)

    async def _service_account(self, access_key: str, credential_id: int) -> Principal:
        identity = await self._identities.key_principal(access_key)
        if identity is None or identity.credential_id != credential_id:
            raise AccessDenied(
                f"The service account {access_key!r} requested this work and is deleted, disabled or expired. Enable "
                "it, or put the configuration again with another credential."
            )
        return identity


class GatewayDelegate:
    """Performs operations on behalf of one principal. `dataplane.objects.delegation.Delegate` documents the methods."""

    def __init__(self, calls: DelegatedCalls) -> None:
        self._calls = calls

    async def require_read(self, bucket: BucketRecord, key: str) -> None:
        async with self._calls.check_call("GetObject", bucket, key) as call:
            await call.authorization.before_lookup()
            call.authorization.after_handler()

    async def require_write(self, bucket: BucketRecord, key: str) -> None:
        async with self._calls.check_call("PutObject", bucket, key) as call:
            await call.authorization.before_lookup()

    async def open(self, bucket: BucketRecord, key: str) -> ObjectVersion:
        async with self._calls.logged_call("GetObject", bucket, key) as call:
            await call.authorization.before_lookup()
            return await _unlock(call, await call.find_object(with_content=True))

    async def open_original(self, bucket: BucketRecord, key: str, version_id: str) -> ObjectVersion:
        async with self._calls.logged_call("GetObject", bucket, key) as call:
            return await _unlock(call, await replicas.open_original(call, version_id, self._calls.mandate))

    async def require_original(self, bucket: BucketRecord, key: str) -> None:
        async with self._calls.check_call("GetObject", bucket, key) as call:
            await replicas.require_original(call)

    def read(self, version: ObjectVersion, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        return self._calls.services.objects.read(version, start, stop)

    async def find_replaced(self, bucket: BucketRecord, key: str, *, with_content: bool = False) -> ObjectVersion:
        async with self._calls.check_call("PutObject", bucket, key) as call:
            await call.authorization.before_lookup()
            if with_content:
                return await _unlock(call, await call.objects.open(bucket, key))
            return await call.objects.head(bucket, key)

    async def put(
        self,
        bucket: BucketRecord,
        key: str,
        data: bytes,
        *,
        content_type: str,
        metadata: Mapping[str, str] | None = None,
        conditions: WriteConditions = NO_CONDITIONS,
    ) -> None:
        headers = {b"content-type": content_type.encode()}
        headers |= {f"x-amz-meta-{name}".encode(): value.encode() for name, value in (metadata or {}).items()}
        async with self._calls.logged_call("PutObject", bucket, key, headers, size=len(data)) as call:
            await call.authorization.before_lookup()
            await _store(call, data, conditions)

    async def delete(self, bucket: BucketRecord, key: str) -> None:
        async with self._calls.logged_call("DeleteObject", bucket, key) as call:
            await call.authorization.before_lookup()
            (outcome,) = await call.objects.delete(bucket, [DeleteItem(key)])
            if isinstance(outcome, DomainError):
                raise outcome

    async def put_replica(
        self,
        source_bucket: BucketRecord,
        source: ObjectVersion,
        bucket: BucketRecord,
        *,
        version_id: str,
        is_replicated: IsReplicated,
        storage_class: str = "",
        content: ForeignContent | None = None,
    ) -> list[str]:
        async with self._calls.logged_call("PutObject", bucket, source.key, size=source.size) as call:
            await replicas.require_no_principal_deny(self._calls, call, "s3:PutObject", source.tags)
            metadata, renamed = await inert_metadata(source_bucket, source, is_replicated, remote=False)
            source = replace(source, user_metadata=metadata)
            omitted = await replicas.put_replica(
                call, source_bucket, source, version_id, storage_class=storage_class, content=content
            )
            return [*renamed, *omitted]

    async def put_replica_marker(self, bucket: BucketRecord, key: str, version_id: str) -> None:
        async with self._calls.logged_call("DeleteObject", bucket, key) as call:
            await replicas.require_no_principal_deny(self._calls, call, "s3:DeleteObject", {})
            await replicas.put_marker(call, version_id)

    async def update_replica(self, source: ObjectVersion, bucket: BucketRecord, version_id: str) -> list[str]:
        return await replicas.update_replica(self._calls, source, bucket, version_id)


async def _store(call: Call, data: bytes, conditions: WriteConditions = NO_CONDITIONS) -> None:
    attributes = await new_object(call, call.request.headers, size=len(data))
    await call.objects.put(call.bucket, call.key, BytesBody(data), attributes, conditions)


async def _unlock(call: Call, version: ObjectVersion) -> ObjectVersion:
    if is_sse_c(version.seal):
        raise CustomerKeyNeeded(version.key)
    return await unseal_version(call, call.bucket, version)
