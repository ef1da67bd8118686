"""Computes the key ranges in a bucket that a policy can allow, without reading any objects."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from dataplane.access.policy.catalog import EXISTING_TAG
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import ARN_PREFIX, Policy, Question, Statement
from dataplane.access.policy.patterns import Wildcard
from dataplane.metadata.listings.key_ranges import ALL_KEYS, NO_KEYS, KeyRange, Ranges, common, united, without


@dataclass(frozen=True, slots=True)
class KeyScope:
    """The key ranges that are definitely or possibly allowed. All other keys are not allowed."""

    sure: Ranges = NO_KEYS
    """The keys that are allowed regardless of their objects' tags."""
    perhaps: Ranges = NO_KEYS

    @property
    def possible(self) -> Ranges:
        return united([*self.sure, *self.perhaps])

    def doubting(self, doubtful: Ranges) -> KeyScope:
        """Return the scope with the `doubtful` ranges demoted from definitely to possibly allowed."""
        return KeyScope(without(self.sure, doubtful), united([*self.perhaps, *common(self.sure, doubtful)]))

    def joined(self, other: KeyScope) -> KeyScope:
        """Return the union of two scopes."""
        sure = united([*self.sure, *other.sure])
        return KeyScope(sure, without(united([*self.perhaps, *other.perhaps]), sure))

    def within(self, other: KeyScope) -> KeyScope:
        """Return the intersection of two scopes."""
        sure = common(self.sure, other.sure)
        return KeyScope(sure, without(common(self.possible, other.possible), sure))


ANY_KEY = KeyScope(perhaps=ALL_KEYS)
"""The scope to use when nothing is known: every key is possibly allowed."""


@dataclass(frozen=True, slots=True)
class PolicyScope:
    """The keys in a bucket that a policy allows and denies."""

    allowed: KeyScope
    denied: Ranges
    """An upper bound on the denied keys."""


def scope_of_policy(policy: Policy, question: Question, bucket: str) -> PolicyScope:
    """Return the keys on which a policy allows all, or may deny any, of the request's actions.

    The resource in `question` is ignored.
    """
    allowed = KeyScope(ALL_KEYS)
    denied: list[KeyRange] = []
    for action in question.actions:
        sure: list[KeyRange] = []
        perhaps: list[KeyRange] = []
        for statement in policy.statements:
            said = _conditions_hold(statement, question, action)
            if said is False:
                continue
            for keys, is_whole in _keys_of(statement, question, bucket):
                if statement.effect is Effect.DENY:
                    denied.append(keys)
                else:
                    (sure if is_whole and said else perhaps).append(keys)
        allowed = allowed.within(KeyScope(united(sure), united(perhaps)))
    return PolicyScope(allowed, united(denied))


def _conditions_hold(statement: Statement, question: Question, action: str) -> bool | None:
    """Return whether a statement's action, principal and conditions match, or None if that depends on the object."""
    if not (statement.means_action(action) and statement.means_principal(question)):
        return False
    depends = False
    for condition in statement.conditions:
        if condition.key.partition("/")[0] == EXISTING_TAG:
            depends = True
        elif not condition.holds(question.values if condition.concerns(action) else _nothing, statement.effect):
            return False
    return None if depends else True


def _nothing(_key: str) -> None:
    return None


def _keys_of(statement: Statement, question: Question, bucket: str) -> Iterator[tuple[KeyRange, bool]]:
    """Yield each key range that a statement may cover, and whether it covers the whole range."""
    if statement.but_resources:
        yield ALL_KEYS[0], False
        return
    below = f"{ARN_PREFIX}{bucket}/"
    for pattern in statement.resources:
        found = pattern.beginning(question.values)
        if found is None or not pattern.reaches_below(below):
            continue
        stem, rest = found
        if rest:
            yield keys_below(stem, below), all(token is Wildcard.ANY for token in rest)
        elif stem.startswith(below):
            yield KeyRange.of_key(stem.removeprefix(below)), True


def keys_below(stem: str, below: str) -> KeyRange:
    """Return the range of keys whose resource names start with `stem`, which may end inside the bucket name."""
    return KeyRange.below(stem[len(below) :])
