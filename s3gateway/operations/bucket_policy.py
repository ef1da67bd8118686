"""Handles PutBucketPolicy, GetBucketPolicy, DeleteBucketPolicy and GetBucketPolicyStatus."""

from __future__ import annotations

import asyncio
from functools import partial

from anvil.s3.text_files import unicode_encoding
from dataplane.access.policy.minio_syntax import rewrite_bucket_policy
from dataplane.access.policy.parse import MAX_TEXT_BYTES
from dataplane.access.public_status import public_sources
from dataplane.access.rules import BucketRules
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import MalformedPolicy
from s3gateway.authorization.policies import (
    enforced_owner,
    fetch_bucket_acl,
    fetch_public_access,
    parse_policy_async,
    read_policy,
)
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.xml.writer import XmlWriter

_JSON = (b"content-type", b"application/json")


async def put_bucket_policy(call: SettingsCall) -> Response:
    """Validate and store the bucket's policy, and respond with 204.

    The text is stored verbatim, because clients compare what they read with what they wrote. The only changes are that
    a byte order mark, which Windows adds, is removed and UTF-16 is converted to UTF-8. A policy that only MinIO accepts
    is stored in its rewritten form, which every node can read.
    """
    _require_own_tenant(call)
    document = await call.body.read_all(MAX_TEXT_BYTES)
    try:
        text = document.decode(unicode_encoding(document))
    except UnicodeDecodeError:
        raise MalformedPolicy("This policy contains invalid Json") from None
    parse = partial(parse_policy_async, bucket=call.bucket.name, accountless=bool(call.settings.accountless_tenant))
    try:
        policy = await parse(text)
    except MalformedPolicy:
        if not call.settings.accepts_minio_policies:
            raise
        if (rewritten := await asyncio.to_thread(rewrite_bucket_policy, text, call.bucket.name)) is None:
            return await delete_bucket_policy(call)
        text, policy = rewritten, await parse(rewritten)
    if policy.is_public and (await fetch_public_access(call.directory, call.bucket)).block_public_policy:
        raise S3Error("AccessDenied", "The bucket's public access block (BlockPublicPolicy) forbids this policy.")
    await call.store_document(DocumentKind.POLICY, text.encode())
    return Response(204)


async def get_bucket_policy(call: SettingsCall) -> Response:
    """Return the bucket's policy as it was submitted."""
    _require_own_tenant(call)
    response = await call.document_response(DocumentKind.POLICY, "NoSuchBucketPolicy")
    response.headers = [_JSON]
    return response


async def delete_bucket_policy(call: SettingsCall) -> Response:
    """Delete the bucket's policy. Responds with 204 even if there was none."""
    _require_own_tenant(call)
    await call.store_document(DocumentKind.POLICY, None)
    return Response(204)


async def get_bucket_policy_status(call: SettingsCall) -> Response:
    """Report whether the bucket is public through its policy, its ACL, its public-read setting or an object's ACL."""
    bucket, directory = call.bucket, call.directory
    text, block, acl = await asyncio.gather(  # One statement reads all three.
        directory.read_document(bucket, DocumentKind.POLICY),
        fetch_public_access(directory, bucket),
        fetch_bucket_acl(directory, bucket),
    )
    policy = None if text is None else await read_policy(text, bucket.name)
    objects = not await enforced_owner(directory, bucket) and await call.objects.has_public_versions(bucket)
    sources = public_sources(BucketRules(policy, block, acl), public_read=bucket.public_read, public_objects=objects)
    xml = XmlWriter("PolicyStatus")
    xml.flag("IsPublic", bool(sources))
    return xml_response(xml.document())


def _require_own_tenant(call: SettingsCall) -> None:
    """Reject other tenants, as S3 does, since managing the policy would let them take over the bucket."""
    if call.tenant_id != call.bucket.tenant_id:
        raise S3Error("MethodNotAllowed")
