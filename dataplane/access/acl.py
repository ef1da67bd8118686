"""Access control lists: what a bucket or an object itself says of who else may use it. Pure.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html. Tenants are the accounts.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from dataplane.contracts import Principal


class Ownership(enum.StrEnum):
    """Whose the objects of a bucket are. Stored; never rename."""

    ENFORCED = "BucketOwnerEnforced"
    """All are the bucket owner's, and no ACL counts."""
    PREFERRED = "BucketOwnerPreferred"
    """As the next, but those that give the bucket's owner full control when they are written are his."""
    WRITER = "ObjectWriter"
    """Each is its writer's. So it is in a bucket that says nothing."""


class Permission(enum.StrEnum):
    """Stored; never rename."""

    READ = "READ"
    WRITE = "WRITE"
    READ_ACP = "READ_ACP"
    WRITE_ACP = "WRITE_ACP"
    FULL_CONTROL = "FULL_CONTROL"


class Group(enum.StrEnum):
    """Grantees that are no tenants: none can be called so. Stored; never rename."""

    ALL_USERS = "@AllUsers"
    """Also those who do not sign."""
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
"""Of one ACL: S3's own limit."""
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
    "aws-exec-read": None,  # lets EC2 read machine images, and there is none
    "bucket-owner-read": Permission.READ,
    "bucket-owner-full-control": Permission.FULL_CONTROL,
}
_LOG_DELIVERY_WRITE: Final = ((Group.LOG_DELIVERY, Permission.WRITE), (Group.LOG_DELIVERY, Permission.READ_ACP))

CANNED_OF_OBJECTS: Final = frozenset((*_OF_GROUPS, *_OF_BUCKET_OWNER))
CANNED_OF_BUCKETS: Final = frozenset((*CANNED_OF_OBJECTS, "log-delivery-write"))


def private(owner: str) -> Acl:
    """What is in force where nobody said anything."""
    return (AclGrant(owner, Permission.FULL_CONTROL),)


def canned(name: str, owner: str, bucket_owner: str) -> Acl:
    """`name` is one of the two sets above. On a bucket, or for his own object, the bucket's owner gets nothing more."""
    groups = _LOG_DELIVERY_WRITE if name == "log-delivery-write" else _OF_GROUPS.get(name, ())
    more = _OF_BUCKET_OWNER.get(name)
    grants = [AclGrant(group, permission) for group, permission in groups]
    grants += private(owner)
    if more is not None and bucket_owner != owner:
        grants.append(AclGrant(bucket_owner, more))
    return tuple(grants)


def write_acl(acl: Acl, owner: str) -> str:
    """The form that is stored; "" for one that says what is in force anyway."""
    if acl == private(owner):
        return ""
    return ",".join(f"{grant.permission} {grant.grantee}" for grant in acl) or _NOBODY


@lru_cache(maxsize=1024)
def read_acl(text: str, owner: str) -> Acl:
    """What `write_acl` wrote. A grant that only a newer version knows lets nobody in."""
    if not text:
        return private(owner)
    grants = (grant.partition(" ") for grant in text.split(",") if text != _NOBODY)
    return tuple(AclGrant(grantee, Permission(name)) for name, _, grantee in grants if name in _PERMISSIONS)


def is_public(acl: Acl) -> bool:
    """By S3's own rule: whoever has an account is everybody."""
    return any(grant.grantee in _PUBLIC for grant in acl)


def without_public(acl: Acl) -> Acl:
    """Return the grants that remain under BlockPublicAcls."""
    return tuple(grant for grant in acl if grant.grantee not in _PUBLIC)


class Reach(enum.IntEnum):
    """How somebody is meant by an ACL, from the weaker to the stronger."""

    TENANT = 1
    """As one of a tenant: what the tenant may do, its apps may do that have a grant for it."""
    GROUP = 2
    """As anybody: no grant is needed."""


def reach(
    acl: Acl, principal: Principal | None, permission: Permission, *, ignore_public: bool = False
) -> Reach | None:
    """`ignore_public`: as the bucket's public access block has it. None: the ACL does not let him."""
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
    """What of a bucket's ACL allows an action of policies; None: no ACL does."""
    return _ON_BUCKETS.get(action)


def object_permission(actions: Collection[str]) -> Permission | None:
    """What of an object's ACL allows these actions together; None: none does."""
    (permission, *others) = {_ON_OBJECTS.get(action) for action in actions} or {None}
    return None if others else permission
