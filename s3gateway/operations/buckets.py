"""Handles ListBuckets, CreateBucket, HeadBucket, DeleteBucket and GetBucketLocation."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from dataplane.contracts.buckets import BucketRecord, DocumentKind, ListedBucket
from dataplane.errors import BucketAlreadyOwnedByYou
from s3gateway.authorization.bucket_lookup import RemoteRegionError, look_up_bucket
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.bucket_logging import deliver_before_deletion, discard_after_deletion
from s3gateway.operations.bucket_notifications import flush_notifications
from s3gateway.operations.call import Call
from s3gateway.operations.request_acl import new_bucket_documents, try_reset_bucket_acl
from s3gateway.routing.addressing import check_bucket_name
from s3gateway.shapes.buckets import buckets_document, location_document, parse_new_bucket
from s3gateway.shapes.listing_tokens import BUCKETS, decode_token, encode_token
from s3gateway.shapes.tagging import tagging_document
from s3gateway.xml.request_documents import parse_request

MAX_BUCKETS_IN_PAGE: Final = 10_000
"""S3's upper limit for `max-buckets`, which is also the default page size."""
_DECISIONS_PER_YIELD: Final = 50
"""The number of buckets authorized before yielding to the event loop, about a millisecond of work."""
_PARAMETERS: Final = ("prefix", "max-buckets", "continuation-token", "bucket-region")
_MAX_CONFIGURATION_BYTES: Final = 64 * 1024
_EUROPE: Final = "EU"
"""The legacy location constraint for eu-west-1."""


async def list_buckets(call: Call) -> Response:
    """List the buckets of the caller's tenant, in byte order of their names.

    As in MinIO, a caller that may not list all buckets gets those that it may use, or AccessDenied if there are none.
    """
    query = call.request.query
    prefix = query.find("prefix")
    token = query.get("continuation-token")
    limit = _max_buckets(query.find("max-buckets"))
    after = decode_token(BUCKETS, token) if token else ""
    tenant_id = call.tenant_id
    if tenant_id is None or (call.authorization.lists_usable and not call.settings.lists_usable_buckets):
        raise S3Error("AccessDenied")
    region = query.get("bucket-region")
    found: list[BucketRecord | ListedBucket] = []
    more = True
    while more and len(found) <= limit:
        page, shown = await _page(call, tenant_id, prefix=prefix or "", after=after, limit=limit + 1)
        found += [bucket for bucket in shown if not region or bucket.region == region]
        more = len(page) > limit
        after = page[-1].name if page else after
    if call.authorization.lists_usable and not found and not token:
        raise S3Error("AccessDenied")
    next_token = encode_token(BUCKETS, found[limit - 1].name) if len(found) > limit else None
    document = buckets_document(
        found[:limit],
        call.owner,
        regions=any(name in query for name in _PARAMETERS),
        prefix=prefix,
        next_token=next_token,
    )
    return xml_response(document)


async def _page(
    call: Call, tenant_id: int, *, prefix: str, after: str, limit: int
) -> tuple[Sequence[BucketRecord | ListedBucket], Sequence[BucketRecord | ListedBucket]]:
    """Return a page of the tenant's buckets, and those of them that the caller may see."""
    if call.authorization.lists_usable:
        records = await call.directory.list_buckets(tenant_id, prefix=prefix, after=after, limit=limit)
        return records, await usable_buckets(call, records)
    names = await call.directory.list_bucket_names(tenant_id, prefix=prefix, after=after, limit=limit)
    return names, names


async def usable_buckets(call: Call, buckets: list[BucketRecord]) -> list[BucketRecord]:
    """Return those of the buckets that a listing may show to the caller."""
    if not call.authorization.lists_usable:
        return buckets
    await call.authorization.load_usable_buckets(buckets)
    shown: list[BucketRecord] = []
    for start in range(0, len(buckets), _DECISIONS_PER_YIELD):
        shown += [
            each for each in buckets[start : start + _DECISIONS_PER_YIELD] if call.authorization.may_use_bucket(each)
        ]
        await asyncio.sleep(0)  # Let other requests run.
    return shown


def _max_buckets(value: str | None) -> int:
    if value is None:
        return MAX_BUCKETS_IN_PAGE
    number = int(value) if value.isascii() and value.isdecimal() and len(value) <= 9 else 0
    if not 1 <= number <= MAX_BUCKETS_IN_PAGE:
        raise invalid_argument(
            "max-buckets", value, f"Argument max-buckets must be an integer between 1 and {MAX_BUCKETS_IN_PAGE}"
        )
    return number


async def create_bucket(call: Call) -> Response:
    """Create a bucket and return its Location.

    If the caller already owns the bucket, the response is 409 BucketAlreadyOwnedByYou. As on AWS, us-east-1 instead
    responds with 200 and resets the bucket's ACL.
    """
    name = check_bucket_name(call.context.bucket_name)
    principal = call.context.principal
    if principal is None:
        raise S3Error("AccessDenied")
    namespace = call.request.header(b"x-amz-bucket-namespace")
    if namespace is not None and namespace != "global":
        raise not_implemented(f"x-amz-bucket-namespace: {namespace}")
    document = await _configuration(call)
    constraint, tags = _parse_configuration(document)
    _check_region(call, constraint, document)
    lock = (call.request.header(b"x-amz-bucket-object-lock-enabled") or "false").lower()
    if lock not in ("true", "false"):
        raise invalid_argument("x-amz-bucket-object-lock-enabled", lock, "must be true or false")
    documents = {**await new_bucket_documents(call, principal.tenant_name)}
    if tags:
        documents[DocumentKind.TAGGING] = tagging_document(tags).decode()
    try:
        await call.directory.create_bucket(
            name=name,
            tenant_id=principal.tenant_id,
            region=call.settings.region,
            object_lock=lock == "true",
            documents=documents,
            actor=call.actor,
        )
    except BucketAlreadyOwnedByYou:
        existing = await look_up_bucket(call.directory, name)
        if existing.region != call.settings.region:
            raise
        if lock == "true" and not existing.object_lock:
            raise  # Success would promise a protection that the bucket lacks.
        if call.settings.region != "us-east-1" or not await try_reset_bucket_acl(call, name, documents):
            raise
    return Response(200, [(b"location", b"/" + name.encode())])


async def route_new_bucket(call: Call) -> None:
    """Raise `RemoteRegionError` if CreateBucket belongs in another region, which must then authorize it."""
    if call.services.relay is None or not call.settings.region_endpoints or call.context.principal is None:
        return
    document = call.context.document = await _configuration(call)
    with suppress(S3Error):  # The handler raises it again, for a caller that is authorized.
        constraint, settings = _parse_configuration(document)[0], call.settings
        if constraint == "" or (constraint == "us-east-1" and constraint not in settings.region_endpoints):
            constraint = settings.region_for_new_bucket(call.context.principal)
        _check_region(call, constraint, document)


def _parse_configuration(document: bytes) -> tuple[str, Mapping[str, str]]:
    return parse_new_bucket(parse_request(document)) if document.strip() else ("", {})


async def _configuration(call: Call) -> bytes:
    if call.context.document is not None:
        return call.context.document
    body = call.body
    if body.length == 0 or (body.length is None and b"transfer-encoding" not in call.request.headers):
        return b""
    return await body.read_all(_MAX_CONFIGURATION_BYTES)


def _check_region(call: Call, constraint: str, document: bytes) -> None:
    """Raise unless the location constraint means this node's region.

    Clients send us-east-1 by default, so it is accepted unless another region has that name.
    """
    region = call.settings.region
    requested = "eu-west-1" if constraint == _EUROPE else constraint
    may_be_alias = requested in ("us-east-1", *call.settings.former_regions) or call.settings.accepts_any_region
    if requested in ("", region) or (may_be_alias and requested not in call.settings.region_endpoints):
        return
    if requested in call.settings.region_endpoints:
        error = S3Error(
            "IllegalLocationConstraintException",
            f"The {requested} location constraint is incompatible for the region specific endpoint this "
            "request was sent "
            f"to ({region}).",
        )
        # A chunked body cannot be forwarded, because its decoded form no longer matches the signature.
        raise error if call.context.payload.kind.chunked else RemoteRegionError(requested, error, document)
    known = ", ".join(map(repr, sorted({region, *call.settings.region_endpoints})))
    raise S3Error(
        "InvalidLocationConstraint",
        f"The specified location-constraint '{constraint}' is not valid; expecting {known} or none",
        fields={"LocationConstraint": constraint},
    )


async def head_bucket(call: Call) -> Response:
    """Respond with 200 and the bucket's region."""
    return Response(
        200,
        [
            (b"x-amz-bucket-region", call.bucket.region.encode()),
            (b"x-amz-access-point-alias", b"false"),
            (b"content-type", b"application/xml"),
        ],
    )


async def delete_bucket(call: Call) -> Response:
    """Delete the bucket and respond with 204, or with 409 BucketNotEmpty if it has versions or delete markers."""
    await flush_notifications(call)
    await deliver_before_deletion(call)
    await call.directory.delete_bucket(call.bucket, actor=call.actor)
    await discard_after_deletion(call)
    return Response(204)


async def get_bucket_location(call: Call) -> Response:
    """Return the bucket's region as a location constraint."""
    return xml_response(location_document(call.bucket.region))
