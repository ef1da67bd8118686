"""Evaluates parsed policies. An explicit Deny overrides an Allow, and a policy with neither has no effect."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from dataplane.access.policy.catalog import EXISTING_TAG, REQUEST_TAG, REQUEST_TAG_KEYS
from dataplane.access.policy.conditions import Condition, Effect
from dataplane.access.policy.patterns import Pattern, Values
from dataplane.access.policy.principals import NOBODY, Principals
from dataplane.contracts.values import Principal

ARN_PREFIX: Final = "arn:aws:s3:::"


def _no_values(_key: str) -> None:
    return None


@dataclass(frozen=True, slots=True)
class Question:
    """A request expressed in the terms that policies use."""

    principal: Principal | None
    """The caller, or None if anonymous."""
    own_tenant: bool
    """Whether the caller is an app of the tenant that owns the bucket."""
    actions: Sequence[str]
    """All actions that the request needs, such as `s3:PutObject` and `s3:PutObjectTagging` for a tagged upload."""
    resource: str
    """A bucket name, `bucket/key`, or the full ARN of a resource outside S3."""
    values: Values
    service: str = ""
    """The service principal's name, if Anvil itself makes the request on behalf of a bucket owner."""
    session_only: bool = False
    """Whether an Allow must name the caller's session, and not just its role."""


@dataclass(frozen=True, slots=True)
class Statement:
    effect: Effect
    principals: Principals
    but_principals: bool
    """Whether `principals` is negated (`NotPrincipal`). `but_actions` and `but_resources` work the same way."""
    actions: tuple[Pattern, ...]
    """The action patterns in lowercase, because action names are case-insensitive."""
    but_actions: bool
    resources: tuple[Pattern, ...]
    but_resources: bool
    conditions: tuple[Condition, ...]

    def means_principal(self, question: Question) -> bool:
        principal = question.principal
        if question.service:
            return (question.service in self.principals.services) != self.but_principals
        if self.but_principals:
            return not self.principals.include(principal)
        if self.effect is Effect.ALLOW and question.own_tenant:
            # Naming the owning tenant only delegates to that tenant, so its apps still need their own grants.
            return self.principals.name(principal, session_only=question.session_only)
        return self.principals.include(principal)

    def means_action(self, action: str) -> bool:
        name = action.lower()
        return any(pattern.matches(name, _no_values) for pattern in self.actions) != self.but_actions

    def means_resource(self, resource: str, values: Values) -> bool:
        arn = resource if resource.startswith("arn:") else ARN_PREFIX + resource
        return any(pattern.matches(arn, values) for pattern in self.resources) != self.but_resources

    def applies(self, question: Question, action: str) -> bool:
        return (
            self.means_action(action)
            and self.means_principal(question)
            and self.means_resource(question.resource, question.values)
            and all(
                condition.holds(question.values if condition.concerns(action) else _no_values, self.effect)
                for condition in self.conditions
            )
        )


@dataclass(frozen=True, slots=True)
class Policy:
    statements: tuple[Statement, ...]
    is_public: bool
    """Whether S3 would consider the policy public. See `public_check.py`."""

    def judge(self, question: Question) -> Effect | None:
        """Return DENY if any action is denied, ALLOW if all are allowed, and None otherwise."""
        allowed = 0
        for action in question.actions:
            effects = {statement.effect for statement in self.statements if statement.applies(question, action)}
            if Effect.DENY in effects:
                return Effect.DENY
            allowed += Effect.ALLOW in effects
        return Effect.ALLOW if question.actions and allowed == len(question.actions) else None

    def judge_any(self, question: Question) -> Effect | None:
        """Return ALLOW if the caller could be allowed the actions on some resource under some conditions, or else
        None.
        """
        reachable = all(
            any(
                statement.effect is Effect.ALLOW
                and statement.means_action(action)
                and statement.means_principal(question)
                for statement in self.statements
            )
            for action in question.actions
        )
        return Effect.ALLOW if reachable and question.actions else None

    def needs_existing_tags(self, actions: Sequence[str]) -> bool:
        """Return whether evaluating the actions requires the object's existing tags."""
        return not self._asked_of(EXISTING_TAG).isdisjoint(actions)

    def needs_request_tags(self, actions: Sequence[str]) -> bool:
        """Return whether evaluating the actions requires the tags in the request."""
        return not self._asked_of(REQUEST_TAG, REQUEST_TAG_KEYS).isdisjoint(actions)

    def _asked_of(self, *keys: str) -> frozenset[str]:
        """Return the actions that can supply those of the given condition keys that the policy uses."""
        return frozenset().union(
            *(
                condition.actions
                for statement in self.statements
                for condition in statement.conditions
                if condition.key.partition("/")[0] in keys
            )
        )


DENIES_ALL: Final = Policy(
    (
        Statement(
            effect=Effect.DENY,
            principals=NOBODY,
            but_principals=True,
            actions=(),
            but_actions=True,
            resources=(),
            but_resources=True,
            conditions=(),
        ),
    ),
    is_public=False,
)
"""A policy that denies every action to every caller."""
