"""Parses the ACL that a request specifies and determines the owner of a new object."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from dataplane.access.acl import (
    CANNED_BUCKET_ACLS,
    CANNED_OBJECT_ACLS,
    Acl,
    AclGrant,
    Ownership,
    canned_acl,
    is_public,
    private_acl,
    read_acl,
    write_acl,
)
from dataplane.access.actions import BUCKET_WRITE, OBJECT_ACL, OBJECT_LEGAL_HOLD, OBJECT_RETENTION
from dataplane.access.rules import PublicAccessBlock
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import STORAGE_CLASSES, ObjectAttributes
from dataplane.ports import Directory
from s3gateway.authorization.policies import enforced_owner, fetch_public_access, ownership_of
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import header_text
from s3gateway.operations.call import Call
from s3gateway.operations.replicas import has_foreign_tags
from s3gateway.operations.request_attributes import parse_attributes
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.acl import GRANT_HEADERS, GROUPS, GranteeKind, RequestedGrant, parse_acl, parse_grant_headers

_CANNED: Final = b"x-amz-acl"
_OWNERSHIPS: Final = frozenset(Ownership)
_HEADERS: Final = frozenset((_CANNED, *GRANT_HEADERS))


async def new_attributes(call: Call, headers: Mapping[bytes, bytes]) -> ObjectAttributes:
    """Return the attributes of a new object, including its owner and ACL, from the request's headers.

    Raises `S3Error` if an attribute cannot be stored as requested.
    """
    bucket = call.bucket
    attributes = parse_attributes(
        headers,
        bucket=bucket,
        owner=bucket.tenant_name,
        settings=call.settings,
        now=datetime.now(UTC),
        has_foreign_tags=b"x-amz-tagging" in headers and await has_foreign_tags(call),
    )
    storage_class = attributes.storage_class
    if storage_class not in STORAGE_CLASSES and storage_class not in await call.objects.tier_names():
        raise S3Error("InvalidStorageClass", fields={"StorageClassRequested": storage_class})
    if attributes.lock_mode:
        _require_with_write(call, OBJECT_RETENTION, "s3:PutObjectRetention", "A retention")
    if attributes.legal_hold:
        _require_with_write(call, OBJECT_LEGAL_HOLD, "s3:PutObjectLegalHold", "A legal hold")
    if call.tenant_id == bucket.tenant_id and _HEADERS.isdisjoint(headers):
        return attributes
    return await _apply_ownership(call, headers, attributes)


def _require_with_write(call: Call, action: str, policy_action: str, subject: str) -> None:
    """Raise AccessDenied unless the caller may give a new object an attribute that writing does not include."""
    # A bucket's ACL lets another tenant set the ACL of its own object, but only as part of the write.
    for policy_actions in (("s3:PutObject", policy_action), (policy_action,)):
        if call.authorization.may(ResourceAccess(action, policy_actions, call.bucket, call.key)):
            return
    raise S3Error(
        "AccessDenied",
        f"{subject} needs the grant {action} or the action {policy_action} besides the right to write. "
        "Ask for it, or write the object without that setting.",
    )


async def _apply_ownership(
    call: Call, headers: Mapping[bytes, bytes], attributes: ObjectAttributes
) -> ObjectAttributes:
    bucket, principal = call.bucket, call.context.principal
    # Anonymous uploads belong to the bucket owner. Otherwise, no one could read or delete them.
    writer = bucket.tenant_name if principal is None else principal.tenant_name
    acl = await acl_from_headers(
        call.directory, headers, owner=writer, bucket_owner=bucket.tenant_name, names=CANNED_OBJECT_ACLS
    )
    ownership = await ownership_of(call.directory, bucket)
    if ownership is Ownership.ENFORCED:
        if acl is not None and not _matches_enforced_acl(acl, writer, bucket.tenant_name):
            raise S3Error("AccessControlListNotSupported")
        return attributes
    if acl is None:
        return replace(attributes, owner=writer)
    _refuse_public(acl, call.public_access)
    if any(grant.grantee not in (writer, bucket.tenant_name) for grant in acl):
        _require_with_write(call, OBJECT_ACL, "s3:PutObjectAcl", "An ACL that gives others access")
    if ownership is Ownership.PREFERRED and header_text(headers.get(_CANNED, b"")) == "bucket-owner-full-control":
        return attributes
    return replace(attributes, owner=writer, acl=write_acl(acl, writer))


async def new_bucket_documents(call: Call, owner: str) -> Mapping[DocumentKind, str]:
    """Return the ACL and ownership documents to store for the headers of a CreateBucket request."""
    headers = call.request.headers
    acl = await acl_from_headers(call.directory, headers, owner=owner, bucket_owner=owner, names=CANNED_BUCKET_ACLS)
    text = "" if acl is None else write_acl(acl, owner)
    documents = {DocumentKind.ACL: text} if text else {}
    ownership = call.request.header(b"x-amz-object-ownership")
    if ownership is not None:
        if ownership not in _OWNERSHIPS:
            raise invalid_argument("x-amz-object-ownership", ownership)
        if text and ownership == Ownership.ENFORCED:
            raise S3Error("InvalidBucketAclWithObjectOwnership")
        documents[DocumentKind.OWNERSHIP] = ownership
    return documents


async def try_reset_bucket_acl(call: Call, name: str, documents: Mapping[DocumentKind, str]) -> bool:
    """Apply a CreateBucket request's ACL to the existing bucket.

    Return False if that would change the ACL and the caller is not allowed to call PutBucketAcl.
    """
    bucket = await call.find_bucket(name)
    text = documents.get(DocumentKind.ACL)
    if await call.directory.read_document(bucket, DocumentKind.ACL) == text:
        return True
    if not call.authorization.may(ResourceAccess(BUCKET_WRITE, ("s3:PutBucketAcl",), bucket)):
        return False
    if text is not None:
        if await enforced_owner(call.directory, bucket):
            raise S3Error("AccessControlListNotSupported")
        _refuse_public(read_acl(text, bucket.tenant_name), await fetch_public_access(call.directory, bucket))
    await call.directory.put_document(bucket, DocumentKind.ACL, text, actor=call.actor)
    return True


def _matches_enforced_acl(acl: Acl, writer: str, bucket_owner: str) -> bool:
    """Return whether the ACL grants full control to the bucket owner, and otherwise at most to the writer."""
    return set(private_acl(bucket_owner)) <= set(acl) <= {*private_acl(bucket_owner), *private_acl(writer)}


async def acl_from_headers(
    directory: Directory, headers: Mapping[bytes, bytes], *, owner: str, bucket_owner: str, names: Collection[str]
) -> Acl | None:
    """Return the ACL that the headers specify, or None. `names` holds the canned ACLs valid for the resource."""
    granted = parse_grant_headers(headers)
    if _CANNED not in headers:
        return await _resolve_grantees(directory, granted, {owner, bucket_owner}) if granted else None
    name = header_text(headers[_CANNED])
    if name not in names:
        raise invalid_argument(_CANNED.decode(), name)
    if granted:
        raise S3Error("InvalidRequest", "Specifying both Canned ACLs and Header Grants is not allowed")
    return canned_acl(name, owner, bucket_owner)


async def read_request_acl(call: SettingsCall, *, owner: str) -> Acl:
    """Return the ACL from either the headers or the body of a PutBucketAcl or PutObjectAcl request."""
    headers = call.request.headers
    names = CANNED_OBJECT_ACLS if call.key else CANNED_BUCKET_ACLS
    bucket_owner = call.bucket.tenant_name
    acl = await acl_from_headers(call.directory, headers, owner=owner, bucket_owner=bucket_owner, names=names)
    if acl is None:
        if not call.body.length and b"transfer-encoding" not in headers:
            raise S3Error("MissingSecurityHeader", fields={"MissingHeaderName": _CANNED.decode()})
        granted = parse_acl(await call.xml_body(), owner)
        acl = await _resolve_grantees(call.directory, granted, {owner, bucket_owner})
    elif call.body.length:
        raise S3Error("UnexpectedContent")
    _refuse_public(acl, await fetch_public_access(call.directory, call.bucket))
    return acl


def _refuse_public(acl: Acl, block: PublicAccessBlock) -> None:
    if block.block_public_acls and is_public(acl):
        raise S3Error("AccessDenied", "The bucket's public access block (BlockPublicAcls) forbids this ACL.")


async def _resolve_grantees(directory: Directory, granted: Sequence[RequestedGrant], known: Collection[str]) -> Acl:
    """Resolve the grantees to tenants and groups. `known` holds tenant names that need no lookup."""
    found = {name: name for name in known}
    unresolved = {value for kind, value, _ in granted if kind is not GranteeKind.URI} - found.keys()
    unresolved = {value for value in unresolved if value.isascii() and value.isprintable()}  # Others cannot be valid.
    if unresolved:
        found |= await directory.find_tenants(unresolved)
    return tuple(AclGrant(_grantee(kind, value, found), permission) for kind, value, permission in granted)


def _grantee(kind: GranteeKind, value: str, found: Mapping[str, str]) -> str:
    if kind is GranteeKind.URI:
        if value not in GROUPS:
            raise invalid_argument("Group/URI", value, "Invalid group uri")
        return GROUPS[value]
    if value not in found or (kind is GranteeKind.EMAIL) != ("@" in value):
        if kind is GranteeKind.EMAIL:
            raise S3Error("UnresolvableGrantByEmailAddress", fields={"EmailAddress": value})
        raise invalid_argument("CanonicalUser/ID", value, "Invalid id")
    return found[value]
