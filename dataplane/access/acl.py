"""Access control lists for buckets and objects. Tenants take the place of AWS accounts.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from dataplane.contracts.values import Principal


class Ownership(enum.StrEnum):
    """A bucket's Object Ownership setting. The values are stored and must not be renamed."""

    ENFORCED = "BucketOwnerEnforced"
    """The bucket owner owns all objects, and ACLs are ignored."""
    PREFERRED = "BucketOwnerPreferred"
    """The bucket owner owns objects written with full control for the bucket owner. Others belong to their writer."""
    WRITER = "ObjectWriter"
    """Each object belongs to its writer. This is the default."""


class Permission(enum.StrEnum):
    """An ACL permission. The values are stored and must not be renamed."""

    READ = "READ"
    WRITE = "WRITE"
    READ_ACP = "READ_ACP"
    WRITE_ACP = "WRITE_ACP"
    FULL_CONTROL = "FULL_CONTROL"


class Group(enum.StrEnum):
    """A predefined grantee group.

    The values cannot collide with tenant names; they are stored and must not be renamed.
    """

    ALL_USERS = "@AllUsers"
    """All callers, including anonymous ones."""
    AUTHENTICATED_USERS = "@AuthenticatedUsers"
    """Every app of every tenant."""
    LOG_DELIVERY = "@LogDelivery"


@dataclass(frozen=True, slots=True)
class AclGrant:
    grantee: str
    """A `Group` or the name of a tenant."""
    permission: Permission


Acl = tuple[AclGrant, ...]

MAX_GRANTS: Final = 100
"""The maximum number of grants in an ACL, as in S3."""
_NOBODY: Final = "-"
_PERMISSIONS: Final = frozenset(Permission)
_PUBLIC: Final = frozenset((Group.ALL_USERS, Group.AUTHENTICATED_USERS))

_OF_GROUPS: Final[Mapping[str, tuple[tuple[Group, Permission], ...]]] = {
    "private": (),
    "public-read": ((Group.ALL_USERS, Permission.READ),),
    "public-read-write": ((Group.ALL_USERS, Permission.READ), (Group.ALL_USERS, Permission.WRITE)),
    "authenticated-read": ((Group.AUTHENTICATED_USERS, Permission.READ),),
}
_OF_BUCKET_OWNER: Final[Mapping[str, Permission | None]] = {
    "aws-exec-read": None,  # This grants access to EC2, which does not exist here.
    "bucket-owner-read": Permission.READ,
    "bucket-owner-full-control": Permission.FULL_CONTROL,
}
_LOG_DELIVERY_WRITE: Final = ((Group.LOG_DELIVERY, Permission.WRITE), (Group.LOG_DELIVERY, Permission.READ_ACP))

CANNED_OF_OBJECTS: Final = frozenset((*_OF_GROUPS, *_OF_BUCKET_OWNER))
CANNED_OF_BUCKETS: Final = frozenset((*CANNED_OF_OBJECTS, "log-delivery-write"))


def private(owner: str) -> Acl:
    """Return the default ACL, which gives only the owner full control."""
    return (AclGrant(owner, Permission.FULL_CONTROL),)


def canned(name: str, owner: str, bucket_owner: str) -> Acl:
    """Return the canned ACL for a name in `CANNED_OF_OBJECTS` or `CANNED_OF_BUCKETS`.

    The bucket owner gets no additional grant on a resource that it already owns.
    """
    groups = _LOG_DELIVERY_WRITE if name == "log-delivery-write" else _OF_GROUPS.get(name, ())
    more = _OF_BUCKET_OWNER.get(name)
    grants = [AclGrant(group, permission) for group, permission in groups]
    grants += private(owner)
    if more is not None and bucket_owner != owner:
        grants.append(AclGrant(bucket_owner, more))
    return tuple(grants)


def write_acl(acl: Acl, owner: str) -> str:
    """Serialize an ACL for storage. The default private ACL is stored as an empty string."""
    if acl == private(owner):
        return ""
    return ",".join(f"{grant.permission} {grant.grantee}" for grant in acl) or _NOBODY


@lru_cache(maxsize=1024)
def read_acl(text: str, owner: str) -> Acl:
    """Parse the output of `write_acl`, ignoring grants with permissions known only to a newer release."""
    if not text:
        return private(owner)
    grants = (grant.partition(" ") for grant in text.split(",") if text != _NOBODY)
    return tuple(AclGrant(grantee, Permission(name)) for name, _, grantee in grants if name in _PERMISSIONS)


def is_public(acl: Acl) -> bool:
    """Return whether an ACL is public. As in S3, a grant to all authenticated users counts as public."""
    return any(grant.grantee in _PUBLIC for grant in acl)


def without_public(acl: Acl) -> Acl:
    """Return the grants that remain under BlockPublicAcls."""
    return tuple(grant for grant in acl if grant.grantee not in _PUBLIC)


class Reach(enum.IntEnum):
    """The way in which an ACL matches a caller, ordered from weaker to stronger."""

    TENANT = 1
    """The ACL names the caller's tenant. The caller also needs permission from that tenant."""
    GROUP = 2
    """The ACL names a public group. The caller needs no permission of its own."""


def reach(
    acl: Acl, principal: Principal | None, permission: Permission, *, ignore_public: bool = False
) -> Reach | None:
    """Return how the ACL gives the principal a permission, or None if it does not.

    `ignore_public` is the bucket's IgnorePublicAcls setting.
    """
    found = None
    for grant in acl:
        if grant.permission not in (permission, Permission.FULL_CONTROL):
            continue
        if grant.grantee in _PUBLIC:
            if not ignore_public and (principal is not None or grant.grantee == Group.ALL_USERS):
                return Reach.GROUP
        elif principal is not None and principal.tenant_name == grant.grantee:
            found = Reach.TENANT
    return found


_ON_BUCKETS: Final[Mapping[str, Permission]] = {
    "s3:ListBucket": Permission.READ,
    "s3:ListBucketVersions": Permission.READ,
    "s3:ListBucketMultipartUploads": Permission.READ,
    "s3:PutObject": Permission.WRITE,
    "s3:DeleteObject": Permission.WRITE,
    "s3:AbortMultipartUpload": Permission.WRITE,
    "s3:ListMultipartUploadParts": Permission.WRITE,
    "s3:GetBucketAcl": Permission.READ_ACP,
    "s3:PutBucketAcl": Permission.WRITE_ACP,
}
_ON_OBJECTS: Final[Mapping[str, Permission]] = {
    "s3:GetObject": Permission.READ,
    "s3:GetObjectVersion": Permission.READ,
    "s3:GetObjectVersionForReplication": Permission.READ,
    "s3:GetObjectAttributes": Permission.READ,
    "s3:GetObjectVersionAttributes": Permission.READ,
    "s3:GetObjectAcl": Permission.READ_ACP,
    "s3:GetObjectVersionAcl": Permission.READ_ACP,
    "s3:PutObjectAcl": Permission.WRITE_ACP,
    "s3:PutObjectVersionAcl": Permission.WRITE_ACP,
}


def bucket_permission(action: str) -> Permission | None:
    """Return the bucket ACL permission that allows a policy action, or None if there is none."""
    return _ON_BUCKETS.get(action)


def object_permission(actions: Collection[str]) -> Permission | None:
    """Return the single object ACL permission that allows all of the actions, or None if there is none."""
    (permission, *others) = {_ON_OBJECTS.get(action) for action in actions} or {None}
    return None if others else permission
