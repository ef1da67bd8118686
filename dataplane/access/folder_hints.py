"""Finds the folders of a bucket that a caller's permissions mention, so that the console can lead the caller there.

The results are upper bounds that ignore Deny statements and most conditions. They never authorize a request.
"""

from __future__ import annotations

from collections.abc import Iterator

from dataplane.access.actions import BUCKET_LIST, OBJECT_DELETE, OBJECT_LIST, OBJECT_WRITE
from dataplane.access.grants import covers_action, matches, overlaps_prefix
from dataplane.access.policy.catalog import PRINCIPAL_TAG
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import ARN_PREFIX, Policy, PolicyRequest, PolicyStatement
from dataplane.access.policy.identity import NO_POLICY, IdentityPolicies, merge_policies
from dataplane.access.policy.patterns import ConditionLookup, PolicyPattern
from dataplane.access.policy.principals import user_id
from dataplane.contracts.principals import Principal


def candidate_folders(principal: Principal, bucket: str, bucket_policy: Policy) -> set[str]:
    """Return the prefixes that the caller might be allowed to list in a bucket of its tenant. "" is the bucket."""
    below, values, found = f"{bucket}/", _variables(principal), set()
    for grant in principal.grants:
        if matches(grant, BUCKET_LIST, bucket):
            found.add("")
        if covers_action(grant.action, OBJECT_LIST) and overlaps_prefix(grant.resource, below):
            stem = grant.resource.removesuffix("*")
            if stem != grant.resource or stem.endswith("/"):
                found.add(stem[len(below) :])
    # The policy of a service account, or a boundary, can narrow the access to folders that no other rule names.
    limits = principal.policies.limits if isinstance(principal.policies, IdentityPolicies) else ()
    for statement in _allowing(principal, merge_policies((bucket_policy, *limits)), "s3:ListBucket"):
        if statement.matches_resource(bucket, values):
            found |= _listed_prefixes(statement, values)
    return found


def might_write(principal: Principal, bucket: str, bucket_policy: Policy, prefix: str) -> bool:
    """Return whether any grant or statement could let the caller write or delete a key that starts with `prefix`."""
    below = f"{bucket}/{prefix}"
    return any(
        covers_action(grant.action, action) and overlaps_prefix(grant.resource, below)
        for grant in principal.grants
        for action in (OBJECT_WRITE, OBJECT_DELETE)
    ) or any(
        statement.not_resources or any(each.overlaps_prefix(ARN_PREFIX + below) for each in statement.resources)
        for action in ("s3:PutObject", "s3:DeleteObject")
        for statement in _allowing(principal, bucket_policy, action)
    )


def _allowing(principal: Principal, bucket_policy: Policy, action: str) -> Iterator[PolicyStatement]:
    own = principal.policies.own if isinstance(principal.policies, IdentityPolicies) else NO_POLICY
    request = PolicyRequest(principal, True, (action,), "", _variables(principal))
    for statement in (*own.statements, *bucket_policy.statements):
        if (
            statement.effect is Effect.ALLOW
            and statement.matches_action(action)
            and statement.matches_principal(request)
        ):
            yield statement


def _listed_prefixes(statement: PolicyStatement, values: ConditionLookup) -> set[str]:
    """Return the literal beginnings of the prefixes that the statement requires, or "" if it requires none."""
    found: set[str] = set()
    for condition in statement.conditions:
        if condition.key == "s3:prefix" and "Not" not in condition.operator_name:
            beginnings = (each.beginning(values) for each in condition.wanted if isinstance(each, PolicyPattern))
            found.update(beginning[0] for beginning in beginnings if beginning is not None)
    return found or {""}


def _variables(principal: Principal) -> ConditionLookup:
    """Return the policy variables that name a caller's own folder or bucket."""
    known: dict[str, tuple[str, ...]] = {
        "aws:username": (principal.app_name,),
        "aws:userid": (user_id(principal),),
        "aws:principalaccount": (principal.tenant_name,),
        **{f"{PRINCIPAL_TAG}/{name}": values for name, values in principal.tags.items()},
    }
    return known.get
