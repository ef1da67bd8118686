"""Evaluates parsed policies. An explicit Deny overrides an Allow, and a policy with neither has no effect."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from dataplane.access.policy.catalog import EXISTING_TAG, REQUEST_TAG, REQUEST_TAG_KEYS
from dataplane.access.policy.conditions import Effect, PolicyCondition
from dataplane.access.policy.patterns import ConditionLookup, PolicyPattern
from dataplane.access.policy.principals import NOBODY, PrincipalSet
from dataplane.contracts.principals import Principal
from dataplane.runtime.sized_cache import SharedPart

ARN_PREFIX: Final = "arn:aws:s3:::"


def _no_values(_key: str) -> None:
    return None


@dataclass(frozen=True, slots=True)
class PolicyRequest:
    """A request expressed in the terms that policies use."""

    principal: Principal | None
    """The caller, or None if anonymous."""
    own_tenant: bool
    """Whether the caller is an app of the tenant that owns the bucket."""
    actions: Sequence[str]
    """All actions that the request needs, such as `s3:PutObject` and `s3:PutObjectTagging` for a tagged upload."""
    resource: str
    """A bucket name, `bucket/key`, or the full ARN of a resource outside S3."""
    values: ConditionLookup
    service: str = ""
    """The service principal's name, if Anvil itself makes the request on behalf of a bucket owner."""
    session_only: bool = False
    """Whether an Allow must name the caller's session, and not just its role."""


@dataclass(frozen=True, slots=True)
class PolicyStatement(SharedPart):
    effect: Effect
    principals: PrincipalSet
    not_principals: bool
    """Whether `principals` is negated (`NotPrincipal`). `not_actions` and `not_resources` work the same way."""
    actions: tuple[PolicyPattern, ...]
    """The action patterns in lowercase, because action names are case-insensitive."""
    not_actions: bool
    resources: tuple[PolicyPattern, ...]
    not_resources: bool
    conditions: tuple[PolicyCondition, ...]

    def matches_principal(self, question: PolicyRequest) -> bool:
        principal = question.principal
        if question.service:
            return (question.service in self.principals.services) != self.not_principals
        if self.not_principals:
            return not self.principals.include(principal)
        if self.effect is Effect.ALLOW and question.own_tenant:
            # Naming the owning tenant only delegates to that tenant, so its apps still need their own grants.
            return self.principals.matches_directly(principal, session_only=question.session_only)
        return self.principals.include(principal)

    def matches_action(self, action: str) -> bool:
        name = action.lower()
        return any(pattern.matches(name, _no_values) for pattern in self.actions) != self.not_actions

    def matches_resource(self, resource: str, values: ConditionLookup) -> bool:
        arn = resource if resource.startswith("arn:") else ARN_PREFIX + resource
        return any(pattern.matches(arn, values) for pattern in self.resources) != self.not_resources

    def reaches_bucket(self, bucket: str, values: ConditionLookup) -> bool:
        """Return whether the statement's resources could include the bucket or any of its objects."""
        if self.not_resources or self.matches_resource(bucket, values):
            return True
        below = f"{ARN_PREFIX}{bucket}/"
        beginnings = (pattern.beginning(values) for pattern in self.resources if pattern.overlaps_prefix(below))
        return any(found is None or found[0].startswith(below) or below.startswith(found[0]) for found in beginnings)

    def applies(self, question: PolicyRequest, action: str) -> bool:
        return (
            self.matches_action(action)
            and self.matches_principal(question)
            and self.matches_resource(question.resource, question.values)
            and all(
                condition.holds(question.values if condition.concerns(action) else _no_values, self.effect)
                for condition in self.conditions
            )
        )


@dataclass(frozen=True, slots=True)
class Policy:
    statements: tuple[PolicyStatement, ...]
    is_public: bool
    """Whether S3 would consider the policy public. See `public_check.py`."""

    def evaluate(self, question: PolicyRequest) -> Effect | None:
        """Return DENY if any action is denied, ALLOW if all are allowed, and None otherwise."""
        allowed = 0
        for action in question.actions:
            effects = {statement.effect for statement in self.statements if statement.applies(question, action)}
            if Effect.DENY in effects:
                return Effect.DENY
            allowed += Effect.ALLOW in effects
        return Effect.ALLOW if question.actions and allowed == len(question.actions) else None

    def evaluate_any(self, question: PolicyRequest) -> Effect | None:
        """Return ALLOW if the caller could be allowed the actions in the request's bucket, or else None.

        Conditions and Deny statements are ignored.
        """
        bucket = question.resource.partition("/")[0]
        reachable = all(
            any(
                statement.effect is Effect.ALLOW
                and statement.matches_action(action)
                and statement.matches_principal(question)
                and statement.reaches_bucket(bucket, question.values)
                for statement in self.statements
            )
            for action in question.actions
        )
        return Effect.ALLOW if reachable and question.actions else None

    def needs_existing_tags(self, actions: Sequence[str]) -> bool:
        """Return whether evaluating the actions requires the object's existing tags."""
        return not self._actions_using(EXISTING_TAG).isdisjoint(actions)

    def needs_request_tags(self, actions: Sequence[str]) -> bool:
        """Return whether evaluating the actions requires the tags in the request."""
        return not self._actions_using(REQUEST_TAG, REQUEST_TAG_KEYS).isdisjoint(actions)

    def _actions_using(self, *keys: str) -> frozenset[str]:
        """Return the actions that can supply those of the given condition keys that the policy uses."""
        return frozenset().union(
            *(
                condition.actions
                for statement in self.statements
                for condition in statement.conditions
                if condition.key.partition("/")[0] in keys
            )
        )


DENY_ALL: Final = Policy(
    (
        PolicyStatement(
            effect=Effect.DENY,
            principals=NOBODY,
            not_principals=True,
            actions=(),
            not_actions=True,
            resources=(),
            not_resources=True,
            conditions=(),
        ),
    ),
    is_public=False,
)
"""A policy that denies every action to every caller."""
