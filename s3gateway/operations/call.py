"""Defines `Call`, the argument that every operation handler receives."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import Token

from dataplane.access.mandates import Mandate, mandate_of
from dataplane.access.rules import PublicAccessBlock
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.change_origin import ChangeOrigin, current_origin
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import MarkerNotAllowed, NoSuchKey
from dataplane.objects.download import Download
from dataplane.ports import Portion
from s3gateway.admission.inflight import InflightRequest
from s3gateway.admission.memory import copy_memory, response_memory
from s3gateway.authorization.bucket_lookup import find_bucket
from s3gateway.authorization.context import RequestContext
from s3gateway.authorization.stages import Authorization
from s3gateway.body.request_body import RequestBody, open_body
from s3gateway.error_map import delete_marker_error
from s3gateway.http.client_address import origin_of
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import requested_version
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response, xml_response
from s3gateway.http.stream import RequestStream
from s3gateway.services import GatewayServices
from s3gateway.xml.reader import Element
from s3gateway.xml.request_documents import parse_request


class Call:
    """A request and the services needed to handle it. Handlers receive it after bucket lookup and authorization."""

    __slots__ = (
        "_body",
        "_copy_bytes",
        "authorization",
        "context",
        "directory",
        "flight",
        "objects",
        "request",
        "services",
        "settings",
        "stream",
    )

    def __init__(
        self, context: RequestContext, services: GatewayServices, stream: RequestStream, flight: InflightRequest
    ) -> None:
        self.context = context
        self.request: S3Request = context.request
        self.services = services
        self.objects = services.objects
        self.directory = services.directory
        self.settings = services.settings
        self.authorization = Authorization(context, services)
        self.stream = stream
        self.flight = flight
        self._body: RequestBody | None = None
        self._copy_bytes = 0

    @property
    def bucket(self) -> BucketRecord:
        """The bucket that the URL names. It is available only to operations that set `needs_bucket`."""
        bucket = self.context.bucket
        assert bucket is not None, "the operation's row does not ask for a bucket"
        return bucket

    @property
    def key(self) -> str:
        return self.context.key

    @property
    def version_id(self) -> str | None:
        """The `versionId` parameter in its stored form, or None if the request has none."""
        return requested_version(self.request)

    @property
    def tenant_id(self) -> int | None:
        """The ID of the caller's tenant, or None for an anonymous request."""
        principal = self.context.principal
        return None if principal is None else principal.tenant_id

    @property
    def owner(self) -> str:
        """The name of the bucket's tenant, or of the caller's tenant if the request has no bucket."""
        if self.context.bucket is not None:
            return self.context.bucket.tenant_name
        principal = self.context.principal
        return "" if principal is None else principal.tenant_name

    @property
    def public_access(self) -> PublicAccessBlock:
        """The bucket's public access block."""
        return self.authorization.public_access(self.bucket)

    @property
    def actor(self) -> str:
        """The caller's name for the audit trail."""
        principal = self.context.principal
        return "anonymous" if principal is None else principal.actor

    @property
    def mandate(self) -> Mandate:
        """The record of the caller that is stored with work that the node performs later."""
        origin = origin_of(self.request, self.settings.trusted_proxies)
        return mandate_of(
            self.context.principal, address=origin.address, secure=bool(origin.secure), tls_version=origin.tls_version
        )

    @property
    def body(self) -> RequestBody:
        """The request body, decoded and verified as it is read. Nothing is received before its first use."""
        body = self._body
        if body is None:
            body = self._body = open_body(self.stream, self.request, self.context.payload, self.settings)
            body.memory = self.flight.transfer
        return body

    def bind_change_origin(self) -> Token[ChangeOrigin | None]:
        """Attribute the changes that the current task makes from now on to this call, for events and watches."""
        context, principal = self.context, self.context.principal
        name = ""
        if principal is not None:
            is_derived = principal.session is not None or principal.service_account is not None
            name = principal.app_name if is_derived else principal.access_key or principal.app_name
        if context.bucket is None or DocumentKind.NOTIFICATION not in context.bucket.documents:
            return current_origin.set({"principal": name})
        address = origin_of(self.request, self.settings.trusted_proxies).address or ""
        return current_origin.set(ChangeOrigin(principal=name, address=address, request_id=context.request_id))

    async def xml_body(self, limit_bytes: int | None = None) -> Element:
        """Read, verify and parse an XML body. Raises MalformedXML, MaxMessageLengthExceeded or any body error."""
        data = await self.body.read_all(self.settings.max_xml_bytes if limit_bytes is None else limit_bytes)
        if not data:
            raise S3Error("MissingRequestBodyError")
        return parse_request(data)

    async def document_response(self, kind: DocumentKind, absent: str, name: str = "") -> Response:
        """Respond with a current configuration document of the bucket, or raise the error code `absent`."""
        document = await self.directory.read_document(self.bucket, kind, name)
        if document is None:
            raise S3Error(absent, fields={"BucketName": self.bucket.name})
        return xml_response(document.encode())

    async def store_document(self, kind: DocumentKind, document: bytes | None, name: str = "") -> None:
        """Store a validated, normalised configuration document for the bucket, or delete it if `document` is None."""
        text = None if document is None else document.decode()
        await self.directory.put_document(self.bucket, kind, text, name=name, actor=self.actor)

    async def audit(self, action: str, after: Mapping[str, object]) -> None:
        """Record the caller's action on the request's bucket and key in the audit trail."""
        await self.directory.audit(self.bucket, self.key, action, after, actor=self.actor)

    async def hold(self, count: int) -> None:
        """Reserve `count` bytes of the worker's memory until the request ends. Raises `Overloaded`."""
        await self.flight.hold(count)

    async def hold_for_copy(self, source: ObjectVersion) -> None:
        """Reserve the memory for reading `source`. A later attempt of the request reuses it. Raises `Overloaded`."""
        if source.inline is None and (count := copy_memory(source.size, self.settings)) > self._copy_bytes:
            await self.hold(count - self._copy_bytes)
            self._copy_bytes = count

    async def download(self, version: ObjectVersion, start: int, stop: int) -> Download:
        """Reserve memory and begin to read a non-empty range for the client. Raises `Overloaded` or a read's errors."""
        flight = self.flight
        memory = await flight.reserve_transfer(response_memory(version, stop - start, self.settings), is_upload=False)
        download = self.objects.download(version, range(start, stop), memory, flight.flow_control)
        if flight.traffic is not None and flight.traffic.download is not None:
            download.rate_allowance = flight.traffic.download_allowance
        await download.start()
        return download

    async def find_object(self, *, with_content: bool = False, wanted: Portion | None = None) -> ObjectVersion:
        """Look up the object version that the request names, and authorize access to it.

        `wanted` is the only part of the content that will be read. Handlers must use this method for the lookup,
        because the version's owner, ACL and tags are not known before it.
        """
        version_id = requested_version(self.request) if self.request.raw_query else None
        if with_content:
            version = await self.objects.open(self.bucket, self.context.key, version_id, wanted=wanted)
        else:
            version = await self.objects.head(self.bucket, self.context.key, version_id)
        await self.authorization.with_object(version)
        return version

    async def find_replacement(self) -> ObjectVersion:
        """Repeat `find_object` after its version has been replaced, and authorize access to the new one."""
        self.authorization.forget_object()
        return await self.find_object()

    @contextmanager
    def reject_delete_markers(self) -> Iterator[None]:
        """Raise MethodNotAllowed if the block finds a delete marker as the named or the latest version."""
        try:
            yield
        except MarkerNotAllowed as error:
            raise delete_marker_error(self.request.method, error.version_id) from error
        except NoSuchKey as error:
            if error.delete_marker_version_id is None or not self.authorization.may_see_not_found():
                raise
            raise delete_marker_error(self.request.method, error.delete_marker_version_id) from error

    async def find_bucket(self, name: str) -> BucketRecord:
        """Look up another bucket, such as a copy source. Raises NoSuchBucket, or a 301 if it is in another region.

        This does not authorize anything, so call `authorization.require` next.
        """
        bucket = await find_bucket(self.directory, self.settings, name)
        await self.authorization.load_rules(bucket)
        return bucket
