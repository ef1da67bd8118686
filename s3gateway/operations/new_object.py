"""Applies the rules that every new object must pass after authorization and before it reaches the engine.

PutObject, copies, multipart uploads, forms, archive entries, the native API and delegated writes all use this module,
so a rule added here applies to all of them. The engine enforces Object Lock and quotas itself.
"""

from __future__ import annotations

from collections.abc import Mapping

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import LINK_METADATA, ObjectAttributes, ObjectVersion
from dataplane.errors import BrokenLink, NotFound
from s3gateway.http.errors import S3Error
from s3gateway.operations.bucket_lifecycle import with_initial_class
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import read_source
from s3gateway.operations.links import target_name
from s3gateway.operations.request_acl import new_attributes
from s3gateway.operations.sse import needs_seal, seal_attributes


async def new_object(call: Call, headers: Mapping[bytes, bytes], *, size: int | None) -> ObjectAttributes:
    """Return the attributes of the object that `headers` describe. `size` is None if it is not known yet."""
    return await admit_object(call, headers, await new_attributes(call, headers), size=size)


async def admit_object(
    call: Call,
    headers: Mapping[bytes, bytes],
    attributes: ObjectAttributes,
    *,
    size: int | None,
    source: ObjectVersion | None = None,
) -> ObjectAttributes:
    """Finish `new_object` for a caller that has changed the result of `new_attributes`, as a copy of `source` does."""
    if not size and LINK_METADATA in attributes.user_metadata:
        await require_link_target(call, attributes.user_metadata)
    if DocumentKind.LIFECYCLE in call.bucket.documents:
        attributes = await with_initial_class(call, attributes, size)
    if needs_seal(headers, call.bucket):
        return await seal_attributes(call, headers, attributes, source=source)
    return attributes


async def require_link_target(call: Call, metadata: Mapping[str, str]) -> None:
    """Raise AccessDenied unless the caller may read the target of the link that `metadata` describes.

    Otherwise a caller who may write one key could have a more privileged reader fetch any object through that key.
    The error does not name the target, which a caller who renames a link must not learn.
    """
    try:
        key, version_text = target_name(call.bucket.name, call.key, metadata)
    except BrokenLink:
        return  # No reader can follow it.
    try:
        await read_source(call, call.bucket, key, version_text, with_content=False)
    except NotFound:
        return  # The caller may read the key, and the target may be written later.
    except S3Error as error:
        if error.code != "AccessDenied":
            raise
        raise S3Error(
            "AccessDenied",
            f"The metadata '{LINK_METADATA}' makes an empty object a link to another key, which you may not read. "
            "Remove that metadata, or ask for the permission to read the target.",
        ) from None
