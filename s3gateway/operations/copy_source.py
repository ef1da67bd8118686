"""Looks up and authorizes the source of CopyObject, UploadPartCopy and RenameObject, and checks its preconditions."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

from dataplane.access.actions import OBJECT_READ, OBJECT_WRITE
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.checksums import ChecksumAlgorithm
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import BrokenLink, MarkerNotAllowed, NotFound
from dataplane.objects.reread import RereadBody
from dataplane.ports import Body, Portion
from s3gateway.access_logs.lines import SubrequestKind
from s3gateway.authorization.bucket_lookup import EXPECTED_SOURCE_OWNER, check_expected_owner, look_up_bucket
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.context import CopiedObject
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.headers import Header, parse_version_id, version_header
from s3gateway.http.preconditions import COPY_SOURCE_PREFIX, check_source, read_conditions
from s3gateway.operations.call import Call
from s3gateway.operations.links import is_link, target_name
from s3gateway.operations.object_headers import includes_version_id
from s3gateway.operations.sse import unseal_version
from s3gateway.operations.subrequest_log import failed_subrequest, log_subrequests, read_subrequest
from s3gateway.regions.source_transfer import RemoteSource
from s3gateway.routing.addressing import parse_copy_source
from s3gateway.shapes.encryption import COPY_SOURCE_CUSTOMER

MAX_COPY_BYTES: Final = 5 * 1024**3
"""S3's size limit for the source of CopyObject and the range of UploadPartCopy."""


class CopySource(NamedTuple):
    bucket: BucketRecord
    version: ObjectVersion
    named_version: bool
    """Whether the header named a version. Copying an old version onto its own key counts as a change."""
    remote: RemoteSource | None = None
    """The content, if it comes from another region. `version` then has none."""

    def remote_body(self, algorithm: ChecksumAlgorithm | None) -> Body | None:
        return None if self.remote is None else RereadBody(self.remote.pieces, self.remote.length, algorithm)

    def headers(self) -> list[Header]:
        if not includes_version_id(self.version, named=self.named_version):
            return []
        return [(b"x-amz-copy-source-version-id", version_header(self.version.version_id))]


async def open_copy_source(call: Call, wanted: Portion | None = None) -> CopySource:
    """Open the object named by x-amz-copy-source, in any region.

    `wanted` is the part that will be copied. Raises the same errors as a GetObject of the source, or
    `PreconditionFailed`.
    """
    _refuse_range(call)
    relay = call.services.relay
    if relay is not None and call.settings.region_endpoints:
        name, _, version_text = _named_sources(call)[0]
        bucket = call.bucket if name == call.bucket.name else await look_up_bucket(call.directory, name)
        if bucket.region != call.settings.region and bucket.region not in call.settings.outdated_regions:
            await call.authorization.load_rules(bucket)
            response = await relay.send(call.context, bucket.region, time.time())
            # A slow copy outlives its handler, but not its request.
            call.flight.task.add_done_callback(lambda _: response.close())
            remote = RemoteSource(bucket, response)
            return CopySource(bucket, await remote.version(), version_text is not None, remote)
    return await open_local_source(call, wanted)


def _named_sources(call: Call) -> list[tuple[str, str, str | None]]:
    return [parse_copy_source(text) for text in source_candidates(call.request.header(b"x-amz-copy-source") or "")]


async def open_local_source(call: Call, wanted: Portion | None) -> CopySource:
    """Do what `open_copy_source` does, but raise PermanentRedirect for a source in another region."""
    sources = _named_sources(call)
    name, _, version_text = sources[0]
    version_id = None if version_text is None else parse_version_id(version_text)
    bucket = call.bucket if name == call.bucket.name else await call.find_bucket(name)
    check_expected_owner(call.request, bucket, EXPECTED_SOURCE_OWNER)
    key = await _choose_key(call, bucket, [key for _, key, _ in sources], version_text)
    version = await read_source(call, bucket, key, version_text, wanted=wanted)
    if is_link(version):
        version = await read_link_target(call, bucket, version, wanted=wanted)
    version = await unseal_version(call, bucket, version, COPY_SOURCE_CUSTOMER)
    require_conditions(call, version, COPY_SOURCE_PREFIX)
    if DocumentKind.LOGGING in bucket.documents:
        call.context.copied = CopiedObject(bucket, version.key, version.version_id, version.size)
    return CopySource(bucket, version, version_id is not None)


def source_candidates(source: str) -> tuple[str, ...]:
    """Return the possible interpretations of a percent-encoded source, the most likely first.

    `+` means a space to S3 and to clients that use form encoding (Go's `url.QueryEscape`, Java's `URLEncoder`). It is a
    literal plus to clients that use path encoding. An encoded slash usually indicates form encoding, and an encoded
    plus sign always does.
    """
    path, question, version = source.partition("?")
    if "+" not in path:
        return (source,)
    spaced = path.replace("+", "%20") + question + version
    if "%2B" in path.upper():
        return (spaced,)
    return (spaced, source) if "%2F" in path.upper() else (source, spaced)


async def _choose_key(call: Call, bucket: BucketRecord, keys: Sequence[str], version_text: str | None) -> str:
    """Return the one interpretation of a source that the caller can read, or the most likely if there is none."""
    found = [key for key in keys if await is_readable(call, bucket, key, version_text)] if len(keys) > 1 else []
    if len(found) > 1:
        raise ambiguous_source("x-amz-copy-source", keys)
    return (found or keys)[0]


async def is_readable(call: Call, bucket: BucketRecord, key: str, version_text: str | None = None) -> bool:
    """Return whether an object exists and the caller may read it."""
    try:
        await read_source(call, bucket, key, version_text, with_content=False)
    except NotFound:
        return False
    except S3Error as error:
        if error.code != "AccessDenied":
            raise
        return False
    return True


def ambiguous_source(header: str, keys: Sequence[str]) -> S3Error:
    meanings = " or ".join(map(repr, keys))
    message = f"{header} can mean {meanings}. Encode a space as %20 and a plus sign as %2B."
    return invalid_argument(header, keys[0], message)


def _refuse_range(call: Call) -> None:
    """Reject range headers that the operation does not support, rather than silently copying the whole object."""
    operation = call.context.operation
    whole = operation is not None and operation.name == "CopyObject"
    for name in (b"range", b"x-amz-copy-source-range") if whole else (b"range",):
        value = call.request.header(name)
        if value is not None:
            raise invalid_argument(
                name.decode(), value, "Only UploadPartCopy copies a range, and x-amz-copy-source-range names it."
            )


async def read_source(
    call: Call,
    bucket: BucketRecord,
    key: str,
    version_text: str | None = None,
    *,
    with_content: bool = True,
    wanted: Portion | None = None,
) -> ObjectVersion:
    """Look up and authorize an object that the URL does not name. Raises the same errors as a GetObject of it."""
    version_id = None if version_text is None else parse_version_id(version_text)
    actions = ("s3:GetObject" if version_id is None else "s3:GetObjectVersion",)
    tags = await call.authorization.existing_tags(bucket, key, version_id, actions)
    access = ResourceAccess(OBJECT_READ, actions, bucket, key, ExtraValues(version_text, existing_tags=tags))
    awaits_acl = not await call.authorization.allows(access)
    try:
        if with_content:
            version = await call.objects.open(bucket, key, version_id, wanted=wanted)
        else:
            version = await call.objects.head(bucket, key, version_id)
    except (NotFound, MarkerNotAllowed) as error:
        if awaits_acl:
            raise S3Error("AccessDenied") from None
        if isinstance(error, NotFound):
            raise
        raise S3Error(
            "InvalidRequest",
            "The source of a copy request may not specifically refer to a delete marker by version id.",
        ) from None
    # Check again, because the tags may have changed and the owner is only known now.
    if awaits_acl or version.tags != tags or version.owner != bucket.tenant_name:
        access = replace(access, known=ExtraValues(version_text, existing_tags=version.tags))
        if not await call.authorization.may_access_version(access, version):
            raise S3Error("AccessDenied")
    return version


async def read_link_target(
    call: Call, bucket: BucketRecord, link: ObjectVersion, *, with_content: bool = True, wanted: Portion | None = None
) -> ObjectVersion:
    """Look up and authorize the target of a link. Raises `BrokenLink` or AccessDenied."""
    key, version_text = target_name(bucket.name, link.key, link.user_metadata)
    try:
        target = await read_source(call, bucket, key, version_text, with_content=with_content, wanted=wanted)
    except (NotFound, S3Error) as error:
        await log_subrequests(call, bucket, [failed_subrequest(SubrequestKind.LINK_TARGET, key, error)])
        if isinstance(error, S3Error):
            raise
        raise BrokenLink(link.key, key, "does not exist") from None
    if is_link(target):
        raise BrokenLink(link.key, key, "is a link itself")
    await log_subrequests(call, bucket, [read_subrequest(SubrequestKind.LINK_TARGET, target)])
    return target


def require_conditions(call: Call, version: ObjectVersion, prefix: bytes) -> None:
    """Check the source preconditions, whose headers start with `prefix`. Raises `PreconditionFailed`."""
    conditions = read_conditions(call.request.headers, prefix)
    if conditions is not None:
        moment = datetime.now(UTC)
        check_source(conditions, prefix, etag=version.etag, last_modified=version.last_modified, now=moment)


async def require_tagging(call: Call, source: CopySource) -> None:
    """Require permission to read the source's tags and to set them on the copy, since policies can restrict either."""
    await require_readable_tags(call, source)
    known = ExtraValues(request_tags=source.version.tags)
    await call.authorization.require(
        ResourceAccess(OBJECT_WRITE, ("s3:PutObjectTagging",), call.bucket, call.key, known)
    )


async def require_readable_tags(call: Call, source: CopySource) -> None:
    read_actions = ("s3:GetObjectVersionTagging" if source.named_version else "s3:GetObjectTagging",)
    known = ExtraValues(source.version.version_id or "null", existing_tags=source.version.tags)
    await call.authorization.require(
        ResourceAccess(OBJECT_READ, read_actions, source.bucket, source.version.key, known)
    )


def source_too_large(limit_bytes: int = MAX_COPY_BYTES) -> S3Error:
    return S3Error(
        "InvalidRequest",
        f"The specified copy source is larger than the maximum allowable size for a copy source: {limit_bytes}",
    )
