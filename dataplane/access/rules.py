"""The access rules of a bucket: its policy, ACL and public access block."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from defusedxml.ElementTree import fromstring

from dataplane.access.acl import Acl
from dataplane.access.policy.document import Policy


@dataclass(frozen=True, slots=True)
class PublicAccessBlock:
    """The four S3 settings that prevent a bucket from accidentally becoming public."""

    block_public_acls: bool = False
    """Whether new public ACLs are rejected."""
    ignore_public_acls: bool = False
    """Whether existing public ACL grants and the bucket's public read setting are ignored."""
    block_public_policy: bool = False
    """Whether new public policies are rejected."""
    restrict_public_buckets: bool = False
    """Whether a public policy allows access only to the owning tenant."""

    @property
    def overrides_public_read(self) -> bool:
        return self.ignore_public_acls or self.restrict_public_buckets


NO_BLOCK = PublicAccessBlock()
BLOCK_SETTINGS: Final = {
    "BlockPublicAcls": "block_public_acls",
    "IgnorePublicAcls": "ignore_public_acls",
    "BlockPublicPolicy": "block_public_policy",
    "RestrictPublicBuckets": "restrict_public_buckets",
}
"""The fields of `PublicAccessBlock` by XML element name."""


@lru_cache(maxsize=256)
def read_public_access(text: str) -> PublicAccessBlock:
    """Parse a stored public access block, which the gateway has validated and normalized."""
    root = fromstring(text)
    return PublicAccessBlock(**{field: root.findtext(f"{{*}}{tag}") == "true" for tag, field in BLOCK_SETTINGS.items()})


@dataclass(frozen=True, slots=True)
class BucketRules:
    policy: Policy | None = None
    block: PublicAccessBlock = NO_BLOCK
    acl: Acl = ()
    """The bucket ACL. It is empty if it names only the owner, whose access does not depend on it."""


NO_RULES = BucketRules()
