"""Handles the object ownership setting of a bucket. `request_acl.py` applies it to new objects."""

from __future__ import annotations

from dataplane.access.acl import Ownership
from dataplane.contracts.buckets import DocumentKind
from s3gateway.authorization.policies import fetch_bucket_acl
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.acl import ownership_document, parse_ownership


async def put_bucket_ownership_controls(call: SettingsCall) -> Response:
    """Set the bucket's object ownership. ACLs can be disabled only if the bucket's ACL has no other grantee."""
    ownership = parse_ownership(await call.xml_body())
    if ownership is Ownership.ENFORCED:
        acl = await fetch_bucket_acl(call.directory, call.bucket)
        if any(grant.grantee != call.bucket.tenant_name for grant in acl):
            raise S3Error("InvalidBucketAclWithObjectOwnership")
    await call.store_document(DocumentKind.OWNERSHIP, ownership.encode())
    return Response(200)


async def get_bucket_ownership_controls(call: SettingsCall) -> Response:
    """Return the bucket's object ownership, or 404 if none is set, in which case writers own their objects."""
    text = await call.directory.read_document(call.bucket, DocumentKind.OWNERSHIP)
    if text is None:
        raise S3Error("OwnershipControlsNotFoundError", fields={"BucketName": call.bucket.name})
    return xml_response(ownership_document(Ownership(text)))


async def delete_bucket_ownership_controls(call: SettingsCall) -> Response:
    """Delete the bucket's object ownership setting. Responds with 204 even if there was none."""
    await call.store_document(DocumentKind.OWNERSHIP, None)
    return Response(204)
