"""Decides whether a bucket is public, for GetBucketPolicyStatus, the console, the commands and the REST API."""

from __future__ import annotations

import enum

from dataplane.access.acl import is_public
from dataplane.access.rules import BucketRules


class PublicSource(enum.StrEnum):
    """A setting that makes a bucket public. The values appear in the output of commands and the REST API."""

    PUBLIC_READ = "public_read"
    POLICY = "policy"
    ACL = "acl"
    OBJECTS = "objects"


def public_sources(rules: BucketRules, *, public_read: bool, public_objects: bool = False) -> tuple[PublicSource, ...]:
    """Return the settings that make a bucket public, which are none if it is private.

    A setting that the public access block overrides does not count. A Deny statement does not make a bucket private,
    because it may cover only some requests. `public_objects` tells whether any version has a public ACL while
    the bucket has ACLs enabled.
    """
    block, policy = rules.block, rules.policy
    effective = {
        PublicSource.PUBLIC_READ: public_read and not block.overrides_public_read,
        PublicSource.POLICY: policy is not None and policy.is_public and not block.restrict_public_buckets,
        PublicSource.ACL: is_public(rules.acl) and not block.ignore_public_acls,
        PublicSource.OBJECTS: public_objects and not block.ignore_public_acls,
    }
    return tuple(source for source, is_effective in effective.items() if is_effective)
