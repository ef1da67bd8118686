"""Identifies the callers to which those of MinIO's rules apply that a policy statement cannot express."""

from __future__ import annotations

from typing import Final

from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.identity import IdentityPolicies
from dataplane.access.policy.minio import LIST_BY_OBJECT_ACCESS
from dataplane.access.token_scopes import ScopedPolicies
from dataplane.contracts.principals import Principal

_MARKER: Final = (LIST_BY_OBJECT_ACCESS.lower(),)


def has_minio_policy(principal: Principal | None) -> bool:
    """Return whether any policy of the caller was translated from MinIO.

    Only a Deny that names the marker action counts. Wildcards, NotAction and token scopes deny it by accident.
    """
    policies = None if principal is None else principal.policies
    if isinstance(policies, ScopedPolicies):
        policies = policies.policies
    return isinstance(policies, IdentityPolicies) and any(
        pattern.tokens == _MARKER
        for policy in (policies.own, *policies.limits)
        for statement in policy.statements
        if statement.effect is Effect.DENY and not statement.not_actions
        for pattern in statement.actions
    )
