"""Access control lists for buckets and objects. Tenants take the place of AWS accounts.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from dataplane.contracts.principals import Principal


class Ownership(enum.StrEnum):
    """A bucket's Object Ownership setting. The values are stored and must not be renamed."""

    ENFORCED = "BucketOwnerEnforced"
    """The bucket owner owns all objects, and ACLs are ignored."""
    PREFERRED = "BucketOwnerPreferred"
    """The bucket owner owns objects written with full control for the bucket owner. Others belong to their writer."""
    WRITER = "ObjectWriter"
    """Each object belongs to its writer. This is the default."""


class AclPermission(enum.StrEnum):
    """An ACL permission. The values are stored and must not be renamed."""

    READ = "READ"
    WRITE = "WRITE"
    READ_ACP = "READ_ACP"
    WRITE_ACP = "WRITE_ACP"
    FULL_CONTROL = "FULL_CONTROL"


class AclGroup(enum.StrEnum):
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
    """A `AclGroup` or the name of a tenant."""
    permission: AclPermission


Acl = tuple[AclGrant, ...]

MAX_GRANTS: Final = 100
"""The maximum number of grants in an ACL, as in S3."""
_EMPTY_ACL: Final = "-"
_PERMISSIONS: Final = frozenset(AclPermission)
_PUBLIC: Final = frozenset((AclGroup.ALL_USERS, AclGroup.AUTHENTICATED_USERS))

_GROUP_GRANTS: Final[Mapping[str, tuple[tuple[AclGroup, AclPermission], ...]]] = {
    "private": (),
    "public-read": ((AclGroup.ALL_USERS, AclPermission.READ),),
    "public-read-write": ((AclGroup.ALL_USERS, AclPermission.READ), (AclGroup.ALL_USERS, AclPermission.WRITE)),
    "authenticated-read": ((AclGroup.AUTHENTICATED_USERS, AclPermission.READ),),
}
_BUCKET_OWNER_GRANTS: Final[Mapping[str, AclPermission | None]] = {
    "aws-exec-read": None,  # This grants access to EC2, which does not exist here.
    "bucket-owner-read": AclPermission.READ,
    "bucket-owner-full-control": AclPermission.FULL_CONTROL,
}
_LOG_DELIVERY_WRITE: Final = (
    (AclGroup.LOG_DELIVERY, AclPermission.WRITE),
    (AclGroup.LOG_DELIVERY, AclPermission.READ_ACP),
)

CANNED_OBJECT_ACLS: Final = frozenset((*_GROUP_GRANTS, *_BUCKET_OWNER_GRANTS))
CANNED_BUCKET_ACLS: Final = frozenset((*CANNED_OBJECT_ACLS, "log-delivery-write"))


def private_acl(owner: str) -> Acl:
    """Return the default ACL, which gives only the owner full control."""
    return (AclGrant(owner, AclPermission.FULL_CONTROL),)


def canned_acl(name: str, owner: str, bucket_owner: str) -> Acl:
    """Return the canned ACL for a name in `CANNED_OBJECT_ACLS` or `CANNED_BUCKET_ACLS`.

    The bucket owner gets no additional grant on a resource that it already owns.
    """
    groups = _LOG_DELIVERY_WRITE if name == "log-delivery-write" else _GROUP_GRANTS.get(name, ())
    more = _BUCKET_OWNER_GRANTS.get(name)
    grants = [AclGrant(group, permission) for group, permission in groups]
    grants += private_acl(owner)
    if more is not None and bucket_owner != owner:
        grants.append(AclGrant(bucket_owner, more))
    return tuple(grants)


def write_acl(acl: Acl, owner: str) -> str:
    """Serialize an ACL for storage. The default private ACL is stored as an empty string."""
    if acl == private_acl(owner):
        return ""
    return ",".join(f"{grant.permission} {grant.grantee}" for grant in acl) or _EMPTY_ACL


@lru_cache(maxsize=1024)
def read_acl(text: str, owner: str) -> Acl:
    """Parse the output of `write_acl`, ignoring grants with permissions known only to a newer release."""
    if not text:
        return private_acl(owner)
    grants = (grant.partition(" ") for grant in text.split(",") if text != _EMPTY_ACL)
    return tuple(AclGrant(grantee, AclPermission(name)) for name, _, grantee in grants if name in _PERMISSIONS)


def is_public(acl: Acl) -> bool:
    """Return whether an ACL is public. As in S3, a grant to all authenticated users counts as public."""
    return any(grant.grantee in _PUBLIC for grant in acl)


def without_public(acl: Acl) -> Acl:
    """Return the grants that remain under BlockPublicAcls."""
    return tuple(grant for grant in acl if grant.grantee not in _PUBLIC)


def without_grantees(text: str, tenants: Collection[str], owner: str) -> str:
    """Return a stored ACL without its grants to these tenants."""
    acl = read_acl(text, owner)
    kept = tuple(grant for grant in acl if grant.grantee not in tenants)
    return text if kept == acl else write_acl(kept, owner)


class AclMatch(enum.IntEnum):
    """The way in which an ACL matches a caller, ordered from weaker to stronger."""

    TENANT = 1
    """The ACL names the caller's tenant. The caller also needs permission from that tenant."""
    GROUP = 2
    """The ACL names a public group. The caller needs no permission of its own."""


def match_acl(
    acl: Acl, principal: Principal | None, permission: AclPermission, *, ignore_public: bool = False
) -> AclMatch | None:
    """Return how the ACL gives the principal a permission, or None if it does not.

    `ignore_public` is the bucket's IgnorePublicAcls setting.
    """
    found = None
    for grant in acl:
        if grant.permission not in (permission, AclPermission.FULL_CONTROL):
            continue
        if grant.grantee in _PUBLIC:
            if not ignore_public and (principal is not None or grant.grantee == AclGroup.ALL_USERS):
                return AclMatch.GROUP
        elif principal is not None and principal.tenant_name == grant.grantee:
            found = AclMatch.TENANT
    return found


_BUCKET_PERMISSIONS: Final[Mapping[str, AclPermission]] = {
    "s3:ListBucket": AclPermission.READ,
    "s3:ListBucketVersions": AclPermission.READ,
    "s3:ListBucketMultipartUploads": AclPermission.READ,
    "s3:PutObject": AclPermission.WRITE,
    "s3:DeleteObject": AclPermission.WRITE,
    "s3:AbortMultipartUpload": AclPermission.WRITE,
    "s3:ListMultipartUploadParts": AclPermission.WRITE,
    "s3:GetBucketAcl": AclPermission.READ_ACP,
    "s3:PutBucketAcl": AclPermission.WRITE_ACP,
}
_OBJECT_PERMISSIONS: Final[Mapping[str, AclPermission]] = {
    "s3:GetObject": AclPermission.READ,
    "s3:GetObjectVersion": AclPermission.READ,
    "s3:GetObjectVersionForReplication": AclPermission.READ,
    "s3:GetObjectAttributes": AclPermission.READ,
    "s3:GetObjectVersionAttributes": AclPermission.READ,
    "s3:GetObjectAcl": AclPermission.READ_ACP,
    "s3:GetObjectVersionAcl": AclPermission.READ_ACP,
    "s3:PutObjectAcl": AclPermission.WRITE_ACP,
    "s3:PutObjectVersionAcl": AclPermission.WRITE_ACP,
}


def bucket_permission(action: str) -> AclPermission | None:
    """Return the bucket ACL permission that allows a policy action, or None if there is none."""
    return _BUCKET_PERMISSIONS.get(action)


def object_permission(actions: Collection[str]) -> AclPermission | None:
    """Return the single object ACL permission that allows all of the actions, or None if there is none."""
    (permission, *others) = {_OBJECT_PERMISSIONS.get(action) for action in actions} or {None}
    return None if others else permission
