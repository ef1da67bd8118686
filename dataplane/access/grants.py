"""Matches grants against actions and resources, for authorization, token scopes and control plane validation."""

from __future__ import annotations

from dataplane.access.actions import ACTIONS, FAMILIES, WILDCARD
from dataplane.contracts.principals import Grant


def covers_action(pattern: str, action: str) -> bool:
    """Return whether a pattern (an action, a family such as `object:*`, or `*`) matches an action."""
    if pattern in (action, WILDCARD):
        return True
    return pattern.endswith(":*") and action.startswith(pattern[:-1])


def covers_resource(pattern: str, resource: str) -> bool:
    """Return whether a pattern matches a resource exactly, or as a prefix with a trailing `*`.

    There are no other wildcards and no normalization.
    """
    if pattern == resource:
        return True
    return pattern.endswith("*") and resource.startswith(pattern[:-1])


def overlaps_prefix(pattern: str, prefix: str) -> bool:
    """Return whether `pattern` covers any resource that starts with `prefix`."""
    if pattern.startswith(prefix):
        return True
    return pattern.endswith("*") and prefix.startswith(pattern[:-1])


def matches(grant: Grant, action: str, resource: str) -> bool:
    return covers_action(grant.action, action) and covers_resource(grant.resource, resource)


def action_is_known(pattern: str) -> bool:
    """Return whether an action pattern can ever match. The control plane checks this before storing a grant."""
    return pattern == WILDCARD or pattern in ACTIONS or pattern in FAMILIES


def intersect(wanted: Grant, held: Grant) -> Grant | None:
    """Return the intersection of two grants, or None if it is empty.

    Patterns are exact names or prefixes, so any two are either nested or disjoint.
    """
    if covers_action(held.action, wanted.action):
        action = wanted.action
    elif covers_action(wanted.action, held.action):
        action = held.action
    else:
        return None
    if covers_resource(held.resource, wanted.resource):
        resource = wanted.resource
    elif covers_resource(wanted.resource, held.resource):
        resource = held.resource
    else:
        return None
    return Grant(action, resource)
