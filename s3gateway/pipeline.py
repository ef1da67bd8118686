"""Runs the steps of an S3 request. Their order is defined only here:

    headers -> address -> operation -> caller -> bucket -> turn -> permission -> memory -> handler

The body is not read, and `100 Continue` is not sent, until the handler needs the body.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane.access.actions import OBJECT_ACL, OBJECT_DELETE, OBJECT_RETENTION, OBJECT_WRITE
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import DomainError
from dataplane.runtime.fairness.loop_turns import in_turns
from s3gateway.admission.inflight import InflightRequest
from s3gateway.admission.memory import body_memory
from s3gateway.admission.request_cost import COSTLY_OPERATIONS, request_kind
from s3gateway.auth.authenticate import Authenticator
from s3gateway.authorization.bucket_lookup import (
    EXPECTED_OWNER,
    RemoteRegionError,
    check_expected_owner,
    look_up_bucket,
    redirect,
    region_disputed,
)
from s3gateway.authorization.context import RequestContext
from s3gateway.cors import (
    default_origin_headers,
    has_signed_origin,
    preflight_headers,
    reply_headers,
    signed_origin_headers,
)
from s3gateway.delegation.replica_messages import REPLICA_PATH
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.headers import Header, check_header_size
from s3gateway.http.minio_clients import READ_INSIDE_ZIP, reject_path_inside_zip
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.iam.adapter import AccountAdapter
from s3gateway.iam.calls import service_of
from s3gateway.minio_admin.adapter import MINIO_PREFIX, MinioAdminAdapter
from s3gateway.operations.buckets import route_new_bucket
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.watch import LISTEN_OPERATION, count_forwarded_watch
from s3gateway.operations.handlers import Handler, load_handlers
from s3gateway.operations.remote_copy import send_copy_source
from s3gateway.regions.certificate_proof import PROOF_PATH
from s3gateway.regions.forwarded_requests import PATH_PREFIX, Routing
from s3gateway.regions.receiver import RegionReceiver
from s3gateway.regions.relay_header import RELAY_HEADER
from s3gateway.routing.addressing import AddressParser, check_key
from s3gateway.routing.router import COPY_SOURCE, Router
from s3gateway.routing.spec import BodyKind, Operation, ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS
from s3gateway.s3_control import control_request_bucket, is_control_request
from s3gateway.services import GatewayServices
from s3gateway.tables.adapter import CatalogAdapter
from s3gateway.tables.routes import CATALOG_PREFIX
from s3gateway.vectors.adapter import VectorAdapter, vector_operation
from s3gateway.website.site import read_website, serve_website

_WRITE_OPERATIONS: Final = frozenset(
    row.name
    for row in OPERATIONS
    if row.action in (OBJECT_WRITE, OBJECT_DELETE, OBJECT_ACL, OBJECT_RETENTION) and row.method not in ("GET", "HEAD")
)
_CATALOG_LENGTH: Final = len(CATALOG_PREFIX)
_WEBSITE_OPERATIONS = {row.method: row for row in OPERATIONS if row.name in ("GetObject", "HeadObject")}


class Pipeline:
    """The request pipeline of one worker. Tests can pass `handlers` to override those of the operation table."""

    def __init__(self, services: GatewayServices, handlers: Mapping[str, Handler] | None = None) -> None:
        settings = self._settings = services.settings
        self._services = services
        self._directory = services.directory
        self._handlers = load_handlers(OPERATIONS) if handlers is None else handlers
        self._router = Router(OPERATIONS)
        self._addressing = AddressParser(settings.domains)
        self._websites = AddressParser(settings.website_domains) if settings.website_domains else None
        self._authenticator = Authenticator(services.directory, settings)
        accounts = services.accounts
        self._accounts = None if accounts is None else AccountAdapter(accounts, self._authenticator, settings)
        self._admin = (
            None
            if accounts is None
            else MinioAdminAdapter(accounts, services.directory, self._authenticator, settings, services.monitoring)
        )
        self._tables = CatalogAdapter(services, self._authenticator)
        vectors = services.vectors
        self._vectors = (
            None
            if vectors is None
            else VectorAdapter(vectors, self._authenticator, settings, services.objects, services.directory)
        )

    async def run(
        self, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Response:
        """Process a request, filling in `context`.

        Raises `S3Error`, `ClientDisconnected` or an unexpected exception.
        """
        call = Call(context, self._services, stream, flight)
        try:
            if RELAY_HEADER in context.request.headers and (receiver := self._services.receiver) is not None:
                if context.request.raw_path.startswith(PATH_PREFIX):
                    return await self._serve_region(call, receiver, now_seconds)
                receiver.recognize_outdated(context.request, now_seconds)
            if self._websites is not None and self._websites.has_bucket_host(context.request):
                return await self._serve_website(call, self._websites)
            method = context.request.method
            if method == "OPTIONS":
                return await self._serve_preflight(context)
            if self._accounts is not None and (service := self._service(context.request)):
                return await self._accounts.handle(service, context, stream, now_seconds, flight)
            if self._vectors is not None and (name := vector_operation(context.request)):
                return await self._vectors.handle(name, context, stream, now_seconds, flight)
            if context.request.raw_path.startswith(MINIO_PREFIX) and (admin := await self._admin_for(context.request)):
                return await admin.handle(context, stream, now_seconds, flight)
            if context.request.raw_path[:_CATALOG_LENGTH] == CATALOG_PREFIX and self._is_path_style(context.request):
                return await self._tables.handle(call, now_seconds)
            return await self._serve_s3(call, now_seconds)
        except RemoteRegionError as error:
            return await self._forward(call, error, now_seconds)
        except DomainError as error:
            failure = to_s3_error(error)
            call.authorization.mask_not_found(failure)
            raise failure from error
        except S3Error as failure:
            call.authorization.mask_not_found(failure)
            raise

    async def _forward(self, call: Call, remote: RemoteRegionError, now_seconds: float) -> Response:
        """Pass the request to the region that must handle it, or redirect the client."""
        context, relay = call.context, self._services.relay
        if context.request.relayed_from is not None:
            raise region_disputed(context.bucket_name) from None
        if relay is None or not relay.reaches(remote.region):
            raise remote.redirect from None
        response = await relay.forward(context, call.stream, remote, now_seconds)
        if context.operation is LISTEN_OPERATION and response.status == 200 and remote.bucket is not None:
            count_forwarded_watch(call, remote.bucket, response)
        return response

    async def _serve_region(self, call: Call, receiver: RegionReceiver, now_seconds: float) -> Response:
        """Serve a request from a node of another region."""
        if call.request.raw_path == PROOF_PATH:
            call.context.is_counted_elsewhere = True
            return receiver.prove_certificate(call.request)
        if call.request.raw_path == REPLICA_PATH and (receive_replica := self._services.replica_receiver) is not None:
            call.context.is_counted_elsewhere = True
            return await receive_replica(call.stream, call.flight)
        routing = receiver.unwrap(call.request, now_seconds)
        call.context.is_counted_elsewhere = routing.reads_source
        if routing.native_credentials:
            self._route(call.context, routing.host_bucket)
            principal = call.context.principal = await receiver.native_caller(*routing.native_credentials)
            call.flight.assign_caller(principal)
            return await send_copy_source(call)
        if routing.is_website:
            return await self._serve_website(call, self._addressing, routing.host_bucket)
        return await self._serve_s3(call, now_seconds, routing)

    async def _serve_s3(self, call: Call, now_seconds: float, routing: Routing | None = None) -> Response:
        context, request, flight = call.context, call.request, call.flight
        operation = self._route(context, None if routing is None else routing.host_bucket)
        headers = request.headers
        context.principal, context.payload = await self._authenticator.authenticate(
            request, now_seconds, context.bucket_name if context.virtual_host else ""
        )
        principal = context.principal
        if principal is not None:
            flight.assign_caller(principal)
        if request.headers is not headers and COPY_SOURCE in request.headers:
            # A presigned URL can carry the copy source header in its query, so route the request again.
            operation = context.operation = self._router.match(request, operation.scope)
        if routing is not None and routing.reads_source:
            return await send_copy_source(call)
        if operation.needs_bucket:
            await self._find_bucket(call, operation)
        elif operation.name == "CreateBucket":
            await route_new_bucket(call)
        is_costly = operation.name in COSTLY_OPERATIONS
        await flight.schedule(request_kind(operation.name, context.bucket_name, request), is_costly=is_costly)
        serving = self._serve(call, operation)
        return await (in_turns(serving) if is_costly else serving)

    def _is_path_style(self, request: S3Request) -> bool:
        return not self._addressing.has_bucket_host(request)

    def _service(self, request: S3Request) -> str:
        """Return "iam" or "sts" if the request is for that service, or "". A bucket's virtual host serves only S3."""
        service = service_of(request) if request.raw_path == b"/" else ""
        return service if service and self._addressing.address(request).scope is ResourceScope.SERVICE else ""

    async def _admin_for(self, request: S3Request) -> MinioAdminAdapter | None:
        """Return the adapter if the request is for MinIO's admin API. A bucket's virtual host serves only S3."""
        if self._admin is None or self._addressing.address(request).virtual_host:
            return None
        return self._admin if await self._admin.serves(request) else None

    def _route(self, context: RequestContext, host_bucket: str | None) -> Operation:
        """Determine the bucket, key and operation. An invalid request fails here, before authentication."""
        request = context.request
        check_header_size(request.headers, self._settings.max_header_bytes)
        operation = self._router.match_path(request.method, request.raw_path)
        if is_control_request(request):
            context.bucket_name = control_request_bucket(request)
            operation = self._router.match_control(request.method)
        elif operation is None:
            address = self._addressing.address(request, host_bucket)
            context.bucket_name, context.key = address.bucket, address.key
            context.virtual_host = address.virtual_host
            operation = self._router.match(request, address.scope)
        context.operation = operation
        return operation

    async def _serve(self, call: Call, operation: Operation) -> Response:
        """Authorize the call, reserve memory and run the handler. Any bucket must already have been looked up."""
        await call.authorization.before_lookup()
        if operation.support is SupportLevel.REFUSED:
            raise not_implemented(operation.name)
        if READ_INSIDE_ZIP in call.request.headers:
            reject_path_inside_zip(call.request, call.key)
        if not call.stream.finished and (
            count := body_memory(call.request, operation.body, call.context.bucket, self._settings)
        ):
            if operation.body is BodyKind.STREAM:
                await call.flight.reserve_transfer(count, is_upload=True)
            else:
                await call.hold(count)
        call.bind_change_origin()
        response = await self._handlers[operation.name](call)
        call.authorization.after_handler()
        searches, bucket = self._services.searches, call.context.bucket
        if searches is not None and bucket is not None and operation.name in _WRITE_OPERATIONS:
            change = await searches.fence.after_write(bucket.id)
            # A streamed response means that the write is still running.
            if change is not None and isinstance(response.body, bytes):
                response.headers.append((b"x-anvil-change", b"%d" % change))
        return response

    async def _serve_website(self, call: Call, websites: AddressParser, host_bucket: str | None = None) -> Response:
        """Serve a website request. Such requests are always anonymous, and their query is ignored."""
        context, original = call.context, call.request
        context.for_browser = True
        operation = _WEBSITE_OPERATIONS.get(original.method)
        if operation is None:
            raise S3Error("MethodNotAllowed", fields={"Method": original.method, "ResourceType": "OBJECT"})
        request = call.request = context.request = original.without_query()
        address = websites.address(request, host_bucket)
        context.operation, context.bucket_name, context.virtual_host = operation, address.bucket, True
        await self._find_bucket(call, operation)
        assert context.bucket is not None
        text = await self._directory.document(context.bucket, DocumentKind.WEBSITE)
        if text is None:
            raise S3Error("NoSuchWebsiteConfiguration", fields={"BucketName": context.bucket_name})

        async def read(key: str) -> Response:
            context.key = check_key(key)
            try:
                return await self._serve(call, operation)
            except DomainError as error:
                failure = to_s3_error(error)
                call.authorization.mask_not_found(failure)
                raise failure from error

        return await serve_website(read_website(text), request, address.key, read)

    async def _serve_preflight(self, context: RequestContext) -> Response:
        """Respond to a CORS preflight request, which is not authenticated."""
        address = self._addressing.address(context.request)
        context.bucket_name, context.key = address.bucket, address.key
        if has_signed_origin(context.request):
            return Response(200, signed_origin_headers(context.request))
        if headers := await self._default_cors_headers(context):
            return Response(200, headers)
        return Response(200, preflight_headers(context.request, await self._cors_rules(context)))

    async def cors_headers(self, context: RequestContext) -> list[Header]:
        """Return the CORS headers for the response to a cross-origin request, including an error response."""
        if context.request.method == "OPTIONS":
            return []
        if context.principal is not None and has_signed_origin(context.request):
            return signed_origin_headers(context.request)
        try:
            default = await self._default_cors_headers(context)
            return default or reply_headers(context.request, await self._cors_rules(context))
        except DomainError, S3Error:
            return []  # Send the response anyway; it may be reporting the same failure.

    async def _default_cors_headers(self, context: RequestContext) -> list[Header]:
        """Return the headers for an origin in CORS_ALLOW_ORIGINS, unless the bucket has rules of its own."""
        headers = default_origin_headers(context.request, self._settings.cors_origins)
        try:
            return headers if headers and await self._cors_rules(context) is None else []
        except S3Error as error:
            if error.code != "NoSuchBucket":
                raise
            return headers

    async def _cors_rules(self, context: RequestContext) -> str | None:
        if not context.bucket_name:
            return None
        bucket = context.bucket or await look_up_bucket(self._directory, context.bucket_name)
        return await self._directory.document(bucket, DocumentKind.CORS)

    async def _find_bucket(self, call: Call, operation: Operation) -> None:
        context = call.context
        bucket = await look_up_bucket(self._directory, context.bucket_name)
        is_here = bucket.region == self._settings.region or operation.any_region
        if is_here:
            context.bucket = bucket
        if context.principal is None:  # Anonymous requests count against the bucket's owner.
            call.flight.assign_tenant(bucket.tenant_id, bucket.tenant_name, bucket.rates)
        if not is_here:
            raise RemoteRegionError(bucket.region, redirect(bucket, self._settings), bucket=bucket)
        if EXPECTED_OWNER in context.request.headers:
            check_expected_owner(context.request, bucket)
        if bucket.documents:
            await call.authorization.load_rules(bucket)
