"""Warns about a Deny that does not apply to requests with a version ID.

As in AWS, those requests have their own actions. MinIO also checks the plain action, so its policies often omit them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import Policy, PolicyStatement
from dataplane.errors import MalformedPolicy

_VERBS: Final = {"s3:GetObject": "read", "s3:DeleteObject": "permanently delete"}


def version_gap_warnings(name: str, text: str, parse: Callable[[str], Policy]) -> Iterator[str]:
    """Yield a warning for each action that the policy denies without its counterpart for versions."""
    try:
        denials = [each for each in parse(text).statements if each.effect is Effect.DENY]
    except MalformedPolicy:
        return  # An unreadable policy denies everything.
    for action, verb in _VERBS.items():
        covered = [_scope(each) for each in denials if each.matches_action(f"{action}Version")]
        if any(each.matches_action(action) and _scope(each) not in covered for each in denials):
            yield (
                f"A statement in the {name} denies {action} but not {action}Version. Anyone who is allowed that "
                f"action can still {verb} the objects by version ID. Add {action}Version to the statement."
            )


def _scope(statement: PolicyStatement) -> tuple[object, ...]:
    """Return everything but the actions, for comparison with another statement."""
    resources = [pattern.tokens for pattern in statement.resources]
    return statement.principals, statement.not_principals, resources, statement.not_resources, statement.conditions
