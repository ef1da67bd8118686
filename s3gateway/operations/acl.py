"""GetBucketAcl, PutBucketAcl, GetObjectAcl, PutObjectAcl.

Must not know: what an ACL allows; `dataplane.access` decides.
"""

from __future__ import annotations

from dataplane.access.acl import AclGrant, Group, Permission, read_acl, write_acl
from dataplane.contracts import DocumentKind
from s3gateway.authorization.policies import bucket_acl_now, sole_owner
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.asked_acl import asked_acl
from s3gateway.operations.call import Call
from s3gateway.operations.object_headers import read_version_headers
from s3gateway.shapes.acl import acl_document


async def get_bucket_acl(call: Call) -> Response:
    """GetBucketAcl: the tenant's FULL_CONTROL, unless it was changed."""
    return xml_response(acl_document(call.bucket.tenant_name, await bucket_acl_now(call.directory, call.bucket)))


async def put_bucket_acl(call: Call) -> Response:
    """PutBucketAcl: replaces it. 400 where the bucket's owner enforces that all is his."""
    await _require_acls(call)
    owner = call.bucket.tenant_name
    text = write_acl(await asked_acl(call, owner=owner), owner)
    await call.store_document(DocumentKind.ACL, text.encode() or None)
    return Response(200)


async def get_object_acl(call: Call) -> Response:
    """GetObjectAcl: who may read a public bucket may read its owner's objects, whatever their ACL says.

    With the header `x-anvil-stored-acl` that grant is left out, for a caller who is about to copy the ACL.
    """
    named = call.version_id
    bucket = call.bucket
    version = await call.find_object()
    enforced = await sole_owner(call.directory, bucket)
    owner = enforced or version.owner or bucket.tenant_name
    everyone = AclGrant(Group.ALL_USERS, Permission.READ)
    grants = read_acl("" if enforced else version.acl, owner)
    is_public = bucket.public_read and owner == bucket.tenant_name and b"x-anvil-stored-acl" not in call.request.headers
    if is_public and everyone not in grants:
        grants = (everyone, *grants)
    return xml_response(acl_document(owner, grants), headers=read_version_headers(version, named=named is not None))


async def put_object_acl(call: Call) -> Response:
    """PutObjectAcl: replaces that of the current or the named version, whose owner stays."""
    await _require_acls(call)
    named = call.version_id
    with call.refusing_markers():
        version = await call.find_object()
    owner = version.owner or call.bucket.tenant_name
    acl = write_acl(await asked_acl(call, owner=owner), owner)
    await call.objects.put_acl(call.bucket, version, acl)
    return Response(200, read_version_headers(version, named=named is not None))


async def _require_acls(call: Call) -> None:
    if await sole_owner(call.directory, call.bucket):
        raise S3Error("AccessControlListNotSupported")
