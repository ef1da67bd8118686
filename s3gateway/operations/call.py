"""`Call`: what a handler is given.

Must not know: ASGI, how a request was authenticated, single operations.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from dataplane.access.mandates import Mandate, mandate_of
from dataplane.access.rules import PublicAccessBlock
from dataplane.contracts import BucketRecord, DocumentKind, ObjectVersion
from dataplane.errors import MarkerNotAllowed, NoSuchKey
from dataplane.ports import Portion
from s3gateway.admission.inflight import Flight
from s3gateway.authorization.bucket_lookup import find_bucket
from s3gateway.authorization.context import RequestContext
from s3gateway.authorization.stages import Authorization
from s3gateway.body.reader import RequestBody, open_body
from s3gateway.error_map import marker_refused
from s3gateway.http.client_address import origin_of
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import named_version
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response, xml_response
from s3gateway.http.stream import RequestStream
from s3gateway.services import Services
from s3gateway.xml.reader import Element, parse


class Call:
    """One request. Its handler gets it once the bucket of the address is found and the row's action allowed."""

    __slots__ = (
        "_body",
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

    def __init__(self, context: RequestContext, services: Services, stream: RequestStream, flight: Flight) -> None:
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

    @property
    def bucket(self) -> BucketRecord:
        """The bucket of the address. Only for operations whose row has `needs_bucket`."""
        bucket = self.context.bucket
        assert bucket is not None, "the operation's row does not ask for a bucket"
        return bucket

    @property
    def key(self) -> str:
        return self.context.key

    @property
    def version_id(self) -> str | None:
        """What `versionId` names, as it is stored; None where the request names no version."""
        return named_version(self.request)

    @property
    def tenant_id(self) -> int | None:
        """Tenant of the caller; None for anonymous."""
        principal = self.context.principal
        return None if principal is None else principal.tenant_id

    @property
    def owner(self) -> str:
        """Tenant name of who owns what the request is about: the bucket with all in it, or the caller's own buckets."""
        if self.context.bucket is not None:
            return self.context.bucket.tenant_name
        principal = self.context.principal
        return "" if principal is None else principal.tenant_name

    @property
    def public_access(self) -> PublicAccessBlock:
        """That of the bucket."""
        return self.authorization.public_access(self.bucket)

    @property
    def actor(self) -> str:
        """Who does it, for the audit trail."""
        principal = self.context.principal
        return "anonymous" if principal is None else principal.actor

    @property
    def mandate(self) -> Mandate:
        """Return the record of the caller that is stored with work which the node does later."""
        origin = origin_of(self.request, self.settings.trusted_proxies)
        return mandate_of(self.context.principal, address=origin.address, secure=bool(origin.secure))

    @property
    def body(self) -> RequestBody:
        """The body, de-framed and verified as it is read. Made at first use: until then nothing is received."""
        body = self._body
        if body is None:
            body = self._body = open_body(self.stream, self.request, self.context.payload, self.settings)
        return body

    async def xml_body(self, limit_bytes: int | None = None) -> Element:
        """The whole body, verified, as a tree. Raises MalformedXML, MaxMessageLengthExceeded, and the body's errors."""
        data = await self.body.read_all(self.settings.max_xml_bytes if limit_bytes is None else limit_bytes)
        if not data:
            raise S3Error("MissingRequestBodyError")
        return parse(data)

    async def stored_document(self, kind: DocumentKind, absent: str, name: str = "") -> Response:
        """The bucket's document as it is now. Raises the error called `absent` where there is none."""
        document = await self.directory.read_document(self.bucket, kind, name)
        if document is None:
            raise S3Error(absent, fields={"BucketName": self.bucket.name})
        return xml_response(document.encode())

    async def store_document(self, kind: DocumentKind, document: bytes | None, name: str = "") -> None:
        """Checked, in one form; None takes it away."""
        text = None if document is None else document.decode()
        await self.directory.put_document(self.bucket, kind, text, name=name, actor=self.actor)

    async def audit(self, action: str, after: Mapping[str, object]) -> None:
        """Says in the audit trail what the caller has done to the address."""
        await self.directory.audit(self.bucket, self.key, action, after, actor=self.actor)

    async def hold(self, count: int) -> None:
        """Takes so much of the worker's memory until the request is over. Raises `Overloaded`."""
        await self.flight.hold(count)

    async def find_object(self, *, with_content: bool = False, wanted: Portion | None = None) -> ObjectVersion:
        """The object of the address, or the version that the query names, for a caller who may have it.

        `wanted`: the only bytes of the content that will be read.

        Handlers get it in no other way: only now is it known whose it is, whom its ACL lets in, and what tags it has.
        """
        version_id = named_version(self.request) if self.request.raw_query else None
        if with_content:
            version = await self.objects.open(self.bucket, self.context.key, version_id, wanted=wanted)
        else:
            version = await self.objects.head(self.bucket, self.context.key, version_id)
        await self.authorization.with_object(version)
        return version

    @contextmanager
    def refusing_markers(self) -> Iterator[None]:
        """Around what a delete marker cannot have: it is refused as such where it is the latest version, too."""
        try:
            yield
        except MarkerNotAllowed as error:
            raise marker_refused(self.request.method, error.version_id) from error
        except NoSuchKey as error:
            if error.delete_marker_version_id is None or not self.authorization.may_see_absence():
                raise
            raise marker_refused(self.request.method, error.delete_marker_version_id) from error

    async def find_bucket(self, name: str) -> BucketRecord:
        """Another bucket than the address's (a copy source). Raises NoSuchBucket, and 301 for another region's.

        Allows nothing: call `authorization.require` next.
        """
        bucket = await find_bucket(self.directory, self.settings, name)
        await self.authorization.learn_rules(bucket)
        return bucket
