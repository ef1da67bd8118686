"""Computes the key ranges in a bucket that a policy can allow, without reading any objects."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from dataplane.access.policy.catalog import EXISTING_TAG
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import ARN_PREFIX, Policy, PolicyRequest, PolicyStatement
from dataplane.access.policy.patterns import Wildcard
from dataplane.metadata.listings.key_ranges import (
    ALL_KEYS,
    NO_KEYS,
    KeyRange,
    KeyRanges,
    difference,
    intersection,
    union,
)


@dataclass(frozen=True, slots=True)
class KeyScope:
    """The key ranges that are definitely or possibly allowed. All other keys are not allowed."""

    sure: KeyRanges = NO_KEYS
    """The keys that are allowed regardless of their objects' tags."""
    perhaps: KeyRanges = NO_KEYS

    @property
    def possible(self) -> KeyRanges:
        return union([*self.sure, *self.perhaps])

    def demote(self, doubtful: KeyRanges) -> KeyScope:
        """Return the scope with the `doubtful` ranges demoted from definitely to possibly allowed."""
        return KeyScope(difference(self.sure, doubtful), union([*self.perhaps, *intersection(self.sure, doubtful)]))

    def joined(self, other: KeyScope) -> KeyScope:
        """Return the union of two scopes."""
        sure = union([*self.sure, *other.sure])
        return KeyScope(sure, difference(union([*self.perhaps, *other.perhaps]), sure))

    def within(self, other: KeyScope) -> KeyScope:
        """Return the intersection of two scopes."""
        sure = intersection(self.sure, other.sure)
        return KeyScope(sure, difference(intersection(self.possible, other.possible), sure))


ANY_KEY = KeyScope(perhaps=ALL_KEYS)
"""The scope to use when nothing is known: every key is possibly allowed."""


@dataclass(frozen=True, slots=True)
class PolicyScope:
    """The keys in a bucket that a policy allows and denies."""

    allowed: KeyScope
    denied: KeyRanges
    """An upper bound on the denied keys."""


def scope_of_policy(policy: Policy, question: PolicyRequest, bucket: str) -> PolicyScope:
    """Return the keys on which a policy allows all, or may deny any, of the request's actions.

    The resource in `question` is ignored.
    """
    allowed = KeyScope(ALL_KEYS)
    denied: list[KeyRange] = []
    for action in question.actions:
        sure: list[KeyRange] = []
        conditional: list[KeyRange] = []
        for statement in policy.statements:
            holds = _conditions_hold(statement, question, action)
            if holds is False:
                continue
            for keys, is_whole in _keys_of(statement, question, bucket):
                if statement.effect is Effect.DENY:
                    denied.append(keys)
                else:
                    (sure if is_whole and holds else conditional).append(keys)
        allowed = allowed.within(KeyScope(union(sure), union(conditional)))
    return PolicyScope(allowed, union(denied))


def _conditions_hold(statement: PolicyStatement, request: PolicyRequest, action: str) -> bool | None:
    """Return whether a statement's action, principal and conditions match, or None if that depends on the object."""
    if not (statement.matches_action(action) and statement.matches_principal(request)):
        return False
    depends = False
    for condition in statement.conditions:
        if condition.key.partition("/")[0] == EXISTING_TAG:
            depends = True
        elif not condition.holds(request.values if condition.concerns(action) else _no_values, statement.effect):
            return False
    return None if depends else True


def _no_values(_key: str) -> None:
    return None


def _keys_of(statement: PolicyStatement, request: PolicyRequest, bucket: str) -> Iterator[tuple[KeyRange, bool]]:
    """Yield each key range that a statement may cover, and whether it covers the whole range."""
    if statement.not_resources:
        yield ALL_KEYS[0], False
        return
    below = f"{ARN_PREFIX}{bucket}/"
    for pattern in statement.resources:
        found = pattern.beginning(request.values)
        if found is None or not pattern.overlaps_prefix(below):
            continue
        stem, rest = found
        if rest:
            yield keys_below(stem, below), all(token is Wildcard.ANY for token in rest)
        elif stem.startswith(below):
            yield KeyRange.of_key(stem.removeprefix(below)), True


def keys_below(stem: str, below: str) -> KeyRange:
    """Return the range of keys whose resource names start with `stem`, which may end inside the bucket name."""
    return KeyRange.below(stem[len(below) :])
