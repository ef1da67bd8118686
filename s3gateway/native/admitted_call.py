"""Provides gateway operations to native API calls that have been admitted.

`AdmittedCall` implements `dataplane.native.authorizer.Admitted` with the code of the S3 operations.
"""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.pages import ObjectPage
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.values import BucketRecord, Deleted, DeleteItem, ObjectAttributes, ObjectVersion, UploadRecord
from dataplane.errors import AccessDenied, CustomerKeyNeeded, DomainError, InvalidArgument, NoSuchUpload, WrongRegion
from dataplane.native.authorizer import PlannedCopy
from dataplane.personaldb.shared_group import SharedGroup
from dataplane.ports import Slice
from dataplane.search.query import Query
from dataplane.search.service import Page, Searches
from s3gateway.admission.memory import memory_of_reply, memory_of_stream
from s3gateway.authorization.context import RequestContext
from s3gateway.native.errors import raise_refusal, refusing, to_domain_error
from s3gateway.operations.buckets import delete_bucket, usable_buckets
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import read_target
from s3gateway.operations.extensions.links import is_link, seen_through
from s3gateway.operations.extensions.personaldb import GroupOfCall
from s3gateway.operations.extensions.search import page_of, readable, searches_of
from s3gateway.operations.new_object import new_object
from s3gateway.operations.object_copy import plan_copy
from s3gateway.operations.object_delete import refused_deletions
from s3gateway.operations.object_list import visible_page
from s3gateway.operations.object_restore import require_restored
from s3gateway.operations.request_acl import new_bucket_documents
from s3gateway.operations.sse import is_customers, unsealed, unsealed_upload
from s3gateway.operations.subrequest_log import SubrequestKind, failed, log_subrequests, read_of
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
        if region in settings.region_endpoints and region != settings.region:
            raise WrongRegion(name, region, next(iter(settings.region_endpoints[region]), ""))
        if region not in ("", settings.region):
            raise InvalidArgument("region", region, f"this node makes buckets in {settings.region!r}")
        with refusing(call):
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
        with refusing(self._call):
            await delete_bucket(self._call)

    async def find_object(self, key: str = "", *, content: bool = False, wanted: Slice | None = None) -> ObjectVersion:
        if not key:
            return await self._find(self._call, content, wanted)
        call = self._of_key(key)
        try:
            version = await self._find(call, content, wanted)
        except DomainError as error:
            await log_subrequests(call, call.bucket, [failed(SubrequestKind.BATCH_GET, key, error)])
            raise
        await log_subrequests(call, call.bucket, [read_of(SubrequestKind.BATCH_GET, version)._replace(key=key)])
        return version

    async def _find(self, call: Call, content: bool, wanted: Slice | None) -> ObjectVersion:
        try:
            if call is not self._call:
                check_key(call.key)
                await call.authorization.learn_rules(call.bucket)
                await call.authorization.before_look_up()
            version = await call.find_object(with_content=content, wanted=wanted)
            link = version if is_link(version) else None
            if link is not None:
                version = await read_target(call, call.bucket, link, with_content=content, wanted=wanted)
            if is_customers(version.seal):
                raise CustomerKeyNeeded(version.key)
            if content:
                require_restored(call.settings, version)
            if version.seal is not None:
                version = await unsealed(call, call.bucket, version, reads=content)
            return version if link is None else seen_through(link, version)
        except Exception as error:
            raise_refusal(call, error)
            raise

    def _of_key(self, key: str) -> Call:
        """Return a separate call for one key of a batch, so that keys are authorized independently and concurrently."""
        call, asked = self._call, self._call.context
        context = RequestContext(
            asked.request_id,
            asked.request,
            asked.operation,
            asked.bucket_name,
            key,
            principal=asked.principal,
            bucket=asked.bucket,
        )
        return Call(context, call.services, call.stream, call.flight)

    async def list_objects(self, *, prefix: str, delimiter: str, after: str, limit: int) -> ObjectPage:
        return await visible_page(self._call, prefix=prefix, delimiter=delimiter, after=after, limit=limit)

    @property
    def searches(self) -> Searches:
        try:
            return searches_of(self._call)
        except Exception as error:
            raise_refusal(self._call, error)
            raise

    async def search(self, query: Query) -> Page:
        with refusing(self._call):
            return await page_of(self._call, query)

    async def may_read(self, versions: Sequence[ObjectVersion], with_tags: bool) -> Sequence[bool]:
        return await readable(self._call, versions, with_tags=with_tags)

    async def new_attributes(self, size: int | None = None) -> ObjectAttributes:
        call = self._call
        try:
            return await new_object(call, call.request.headers, size=size)
        except Exception as error:
            raise_refusal(call, error)
            raise

    async def open_upload(self, upload_id: str) -> tuple[UploadRecord | None, ObjectSeal | None]:
        call = self._call
        with refusing(call):
            try:
                upload = await call.objects.upload(call.bucket, call.key, upload_id)
            except NoSuchUpload:
                return None, None
            if is_customers(upload.attributes.seal):
                raise CustomerKeyNeeded(upload.key)
            return upload, await unsealed_upload(call, upload)

    async def plan_copy(self) -> PlannedCopy:
        with refusing(self._call):
            planned = await plan_copy(self._call)
            return PlannedCopy(planned.source.bucket, planned.source.version, planned.attributes)

    @property
    def shared_group(self) -> SharedGroup:
        with refusing(self._call):
            return GroupOfCall(self._call)

    async def delete_each(self, items: Sequence[DeleteItem]) -> list[Deleted | DomainError]:
        call = self._call
        refused = await refused_deletions(call, items)
        allowed = [item for place, item in enumerate(items) if place not in refused]
        outcomes = await call.objects.delete(call.bucket, allowed) if allowed else []
        call.context.deleted = [
            (item.key, item.version_id or outcome.version_id)
            for item, outcome in zip(allowed, outcomes, strict=True)
            if isinstance(outcome, Deleted)
        ]
        remaining = iter(outcomes)
        return [
            to_domain_error(refused[place], item.key) if place in refused else next(remaining)
            for place, item in enumerate(items)
        ]

    async def hold(self, count: int) -> None:
        await self._call.hold(count)

    async def hold_for_write(self, size: int | None) -> None:
        if count := memory_of_stream(size, self._call.settings):
            await self._call.hold(count)

    async def hold_for_read(self, version: ObjectVersion, length: int) -> None:
        if version.inline is None:
            await self._call.hold(memory_of_reply(version.size, length, self._call.settings))

    async def received(self, count: int) -> None:
        self.received_bytes += count
        flight = self._call.flight
        flight.touch()
        if flight.traffic is not None and flight.traffic.upload is not None:
            await flight.receive_slowly(count)

    async def sending(self, count: int) -> None:
        self.sent_bytes += count
        flight = self._call.flight
        flight.touch()
        if flight.traffic is not None and flight.traffic.download is not None:
            await flight.send_slowly(count)
