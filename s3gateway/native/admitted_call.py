"""Provides gateway operations to native API calls that have been admitted.

`AdmittedCall` implements `dataplane.native.authorizer.AuthorizedCall` with the code of the S3 operations.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.connection import FlowControl
from dataplane.contracts.objects import DeleteItem, DeleteResult, ObjectAttributes, ObjectVersion, UploadRecord
from dataplane.contracts.pages import ObjectPage
from dataplane.contracts.seals import ObjectSeal
from dataplane.errors import AccessDenied, CustomerKeyNeeded, DomainError, InvalidArgument, NoSuchUpload
from dataplane.native.authorizer import PlannedCopy
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.objects.download import Download
from dataplane.personaldb.shared_group import SharedGroup
from dataplane.ports import Slice
from dataplane.runtime.transfer_memory import TransferMemory
from dataplane.search.query import SearchQuery
from dataplane.search.service import SearchPage, SearchService
from s3gateway.admission.memory import stream_memory
from s3gateway.authorization.context import RequestContext
from s3gateway.native.errors import raise_domain_error, to_domain_error, translate_errors
from s3gateway.operations.buckets import delete_bucket, usable_buckets
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import read_link_target
from s3gateway.operations.extensions.personaldb import RequestGroup
from s3gateway.operations.extensions.search import check_readable, require_search_service, search_page
from s3gateway.operations.links import is_link, linked_version
from s3gateway.operations.new_object import new_object
from s3gateway.operations.object_copy import plan_copy
from s3gateway.operations.object_delete import refused_deletions
from s3gateway.operations.object_restore import require_restored
from s3gateway.operations.request_acl import new_bucket_documents
from s3gateway.operations.sse import is_sse_c, unseal_upload, unseal_version
from s3gateway.operations.subrequest_log import SubrequestKind, failed_subrequest, log_subrequests, read_subrequest
from s3gateway.operations.visible_objects import visible_page
from s3gateway.routing.addressing import check_key


class AdmittedCall:
    def __init__(self, call: Call) -> None:
        self._call = call
        self.received_bytes = 0
        self.sent_bytes = 0

    @property
    def bucket(self) -> BucketRecord:
        return self._call.bucket

    async def list_buckets(self, *, prefix: str, after: str, limit: int) -> list[BucketRecord]:
        call = self._call
        principal, only_usable = call.context.principal, call.authorization.lists_usable
        if principal is None or (only_usable and not call.settings.lists_usable_buckets):
            raise AccessDenied
        found: list[BucketRecord] = []
        first, more = not after, True
        while more and len(found) < limit:
            page = await call.directory.list_buckets(principal.tenant_id, prefix=prefix, after=after, limit=limit)
            found += await usable_buckets(call, page)
            more = len(page) == limit
            after = page[-1].name if page else after
        if only_usable and first and not found:
            raise AccessDenied
        return found[:limit]

    async def create_bucket(self, region: str) -> BucketRecord:
        call = self._call
        principal, settings, name = call.context.principal, call.settings, call.context.bucket_name
        assert principal is not None, "native calls have a caller"
        if region not in ("", settings.region, *settings.former_regions):
            raise InvalidArgument("region", region, f"this node makes buckets in {settings.region!r}")
        with translate_errors(call):
            return await call.directory.create_bucket(
                name=name,
                tenant_id=principal.tenant_id,
                region=settings.region,
                object_lock=False,
                documents=await new_bucket_documents(call, principal.tenant_name),
                actor=call.actor,
            )

    async def discard_bucket(self, bucket: BucketRecord) -> None:
        await self._call.directory.delete_bucket(bucket, actor=self._call.actor)

    async def delete_bucket(self) -> None:
        with translate_errors(self._call):
            await delete_bucket(self._call)

    async def find_object(self, key: str = "", *, content: bool = False, wanted: Slice | None = None) -> ObjectVersion:
        if not key:
            return await self._find(self._call, content, wanted)
        call = self._call_for_key(key)
        try:
            version = await self._find(call, content, wanted)
        except DomainError as error:
            await log_subrequests(call, call.bucket, [failed_subrequest(SubrequestKind.BATCH_GET, key, error)])
            raise
        await log_subrequests(call, call.bucket, [read_subrequest(SubrequestKind.BATCH_GET, version)._replace(key=key)])
        return version

    async def _find(self, call: Call, content: bool, wanted: Slice | None) -> ObjectVersion:
        try:
            if call is not self._call:
                check_key(call.key)
                await call.authorization.load_rules(call.bucket)
                await call.authorization.before_lookup()
            version = await call.find_object(with_content=content, wanted=wanted)
            link = version if is_link(version) else None
            if link is not None:
                version = await read_link_target(call, call.bucket, link, with_content=content, wanted=wanted)
            if is_sse_c(version.seal):
                raise CustomerKeyNeeded(version.key)
            if content:
                require_restored(call.settings, version)
            if version.seal is not None:
                version = await unseal_version(call, call.bucket, version, reads=content)
            return version if link is None else linked_version(link, version)
        except Exception as error:
            raise_domain_error(call, error)
            raise

    def _call_for_key(self, key: str) -> Call:
        """Return a separate call for one key of a batch, so that keys are authorized independently and concurrently."""
        call, parent = self._call, self._call.context
        context = RequestContext(
            parent.request_id,
            parent.request,
            parent.operation,
            parent.bucket_name,
            key,
            principal=parent.principal,
            bucket=parent.bucket,
        )
        return Call(context, call.services, call.stream, call.flight)

    async def list_objects(self, *, prefix: str, delimiter: str, after: str, limit: int) -> ObjectPage:
        return await visible_page(self._call, prefix=prefix, delimiter=delimiter, after=after, limit=limit)

    @property
    def searches(self) -> SearchService:
        try:
            return require_search_service(self._call)
        except Exception as error:
            raise_domain_error(self._call, error)
            raise

    async def search(self, query: SearchQuery) -> SearchPage:
        with translate_errors(self._call):
            return await search_page(self._call, query)

    async def may_read(self, versions: Sequence[ObjectVersion], with_tags: bool) -> Sequence[bool]:
        return await check_readable(self._call, versions, with_tags=with_tags)

    async def new_attributes(self, size: int | None = None) -> ObjectAttributes:
        call = self._call
        try:
            return await new_object(call, call.request.headers, size=size)
        except Exception as error:
            raise_domain_error(call, error)
            raise

    async def open_upload(self, upload_id: str) -> tuple[UploadRecord | None, ObjectSeal | None]:
        call = self._call
        with translate_errors(call):
            try:
                upload = await call.objects.upload(call.bucket, call.key, upload_id)
            except NoSuchUpload:
                return None, None
            if is_sse_c(upload.attributes.seal):
                raise CustomerKeyNeeded(upload.key)
            return upload, await unseal_upload(call, upload)

    async def plan_copy(self) -> PlannedCopy:
        with translate_errors(self._call):
            return partial((await plan_copy(self._call)).store, self._call)

    @property
    def shared_group(self) -> SharedGroup:
        with translate_errors(self._call):
            return RequestGroup(self._call)

    async def delete_each(self, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        call = self._call
        refused = await refused_deletions(call, items)
        allowed = [item for index, item in enumerate(items) if index not in refused]
        outcomes = await call.objects.delete(call.bucket, allowed) if allowed else []
        call.context.deleted = [
            (item.key, item.version_id or outcome.version_id)
            for item, outcome in zip(allowed, outcomes, strict=True)
            if isinstance(outcome, DeleteResult)
        ]
        remaining = iter(outcomes)
        return [
            to_domain_error(refused[index], item.key) if index in refused else next(remaining)
            for index, item in enumerate(items)
        ]

    async def hold(self, count: int) -> None:
        await self._call.hold(count)

    async def reserve_for_write(self, size: int | None, flow: FlowControl | None = None) -> TransferMemory | None:
        count = stream_memory(size, self._call.context.bucket, self._call.settings)
        self._call.flight.flow_control = flow
        return await self._call.flight.reserve_transfer(count, is_upload=True) if count else None

    async def download(self, version: ObjectVersion, start: int, stop: int, flow: FlowControl | None) -> Download:
        self._call.flight.flow_control = flow
        return await self._call.download(version, start, stop)

    async def received(self, count: int) -> None:
        self.received_bytes += count
        flight = self._call.flight
        flight.touch()
        if flight.traffic is not None and flight.traffic.upload is not None:
            await flight.throttle_upload(count)

    async def sending(self, count: int) -> None:
        self.sent_bytes += count
        usage_of_call().sent_bytes += count
        flight = self._call.flight
        flight.touch()
        if flight.traffic is not None and flight.traffic.download is not None:
            await flight.throttle_download(count)
