"""Computes the key ranges in a bucket that a caller might access, without reading any objects.

Searches in large buckets start from these ranges. An object's tags, ACL and owner can also affect access, so
`decide.py` still authorizes each object.
"""

from __future__ import annotations

from dataplane.access.actions import OBJECT_READ
from dataplane.access.grants import covers_action, overlaps_prefix
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.scope import KeyScope, keys_below, scope_of_policy
from dataplane.access.rules import BucketRules
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.metadata.listings.key_ranges import ALL_KEYS, NO_KEYS, KeyRange, KeyRanges, difference, union


def key_scope(
    principal: Principal | None,
    action: str,
    bucket: BucketRecord,
    *,
    rules: BucketRules,
    question: PolicyRequest | None,
    shared: KeyRanges = NO_KEYS,
) -> KeyScope:
    """Return the keys on which the principal may be allowed the action.

    `question` is the request for policy evaluation, or None if there are no policies. `shared` holds the ranges that
    relationships allow.
    """
    own = KeyScope(union([*scope_of_grants(principal, action, bucket.name), *shared]))
    if principal is not None and principal.policies is not None and question is not None:
        own = principal.policies.scope(question, bucket.name, own)
    is_foreign = principal is None or principal.tenant_id != bucket.tenant_id
    found = KeyScope() if is_foreign else own
    if bucket.public_read and action == OBJECT_READ and not rules.block.overrides_public_read:
        # The caller's policies may still deny access.
        is_sure = principal is None or principal.policies is None
        found = KeyScope(ALL_KEYS) if is_sure else KeyScope(found.sure, difference(ALL_KEYS, found.sure))
    if rules.policy is None or question is None:
        return found
    policy_scope = scope_of_policy(rules.policy, question, bucket.name)
    # The caller's own policies and tenant must also allow access.
    is_sure = not is_foreign and principal is not None and principal.policies is None
    more = policy_scope.allowed if is_sure else KeyScope(perhaps=policy_scope.allowed.possible)
    return found.joined(more).demote(policy_scope.denied)


def scope_of_grants(principal: Principal | None, action: str, bucket: str) -> KeyRanges:
    below = f"{bucket}/"
    found = []
    for grant in () if principal is None else principal.grants:
        if not covers_action(grant.action, action) or not overlaps_prefix(grant.resource, below):
            continue
        stem = grant.resource.removesuffix("*")
        found.append(keys_below(stem, below) if stem != grant.resource else KeyRange.of_key(stem.removeprefix(below)))
    return union(found)
