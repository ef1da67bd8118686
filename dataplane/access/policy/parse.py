"""Parses and validates bucket policies, with S3's error messages.

A policy that could not be evaluated for every request is rejected here rather than ignored at request time.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-policy-language-overview.html.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Final, NoReturn

from dataplane.access.policy.catalog import ACTIONS, ResourceType
from dataplane.access.policy.conditions import Effect, PolicyCondition, parse_condition
from dataplane.access.policy.document import ARN_PREFIX, Policy, PolicyStatement
from dataplane.access.policy.key_support import require_supported
from dataplane.access.policy.patterns import PolicyPattern
from dataplane.access.policy.principals import PrincipalSet, parse_principals
from dataplane.access.policy.public_check import is_public
from dataplane.contracts.json_errors import describe_json_error
from dataplane.errors import MalformedPolicy

MAX_POLICY_BYTES: Final = 20 * 1024
"""The maximum size of a policy without insignificant whitespace, as in S3."""
MAX_TEXT_BYTES: Final = 4 * MAX_POLICY_BYTES
"""The maximum size of a policy as submitted, which allows for indentation."""
MAX_SINGLE_WILDCARDS: Final = 256
"""The maximum number of `?` characters in a policy. Matching them requires trying each position on every request."""

_VERSIONS: Final = ("2012-10-17", "2008-10-17")
_WITH_VARIABLES: Final = "2012-10-17"
_POLICY_FIELDS: Final = frozenset(("Version", "Id", "Statement"))
STATEMENT_FIELDS: Final = frozenset(
    (
        "Sid",
        "Effect",
        "Principal",
        "NotPrincipal",
        "Action",
        "NotAction",
        "Resource",
        "NotResource",
        "Condition",
    )
)
_BY_LOWER_CASE: Final = {name.lower(): frozenset((name,)) for name in ACTIONS}


def parse_policy(text: str, bucket: str, *, accountless: bool = False) -> Policy:
    """Parse the policy of the named bucket, raising `MalformedPolicy` if it is invalid.

    With `accountless`, principals may omit their account.
    """
    document = load_document(text)
    _check_fields(document, _POLICY_FIELDS)
    version = document.get("Version", _VERSIONS[-1])
    if version not in _VERSIONS:
        raise MalformedPolicy("The policy must contain a valid version string")
    if version != _WITH_VARIABLES and "${" in text:
        raise MalformedPolicy(f"Policy variables need the Version {_WITH_VARIABLES}")
    if not isinstance(document.get("Id", ""), str):
        raise MalformedPolicy("The policy must contain a valid Id string")
    if "Statement" not in document:
        raise MalformedPolicy("Missing required field Statement")
    listed = document["Statement"]
    if not listed:
        raise MalformedPolicy("Could not parse the policy: Statement is empty!")
    parsed = [_statement(item, bucket) for item in (listed if isinstance(listed, list) else [listed])]
    statements = tuple(statement for statement, _ in parsed)
    require_supported(statements)
    for statement, matched in parsed:
        if not all(names & condition.actions for condition in statement.conditions for names in matched):
            raise MalformedPolicy("Conditions do not apply to combination of actions and resources in statement")
    if not accountless and any(statement.principals.accountless for statement in statements):
        raise MalformedPolicy("Invalid principal in policy")
    return Policy(statements, is_public(statements))


def load_document(text: str) -> dict[str, Any]:
    """Decode the JSON of any kind of policy and enforce the size limits. Raises `MalformedPolicy`."""
    if not text.startswith("{"):
        raise MalformedPolicy("Policies must be valid JSON and the first byte must be '{'")
    if len(text.encode("utf-8", "surrogatepass")) > MAX_TEXT_BYTES:
        _too_large()
    try:
        document: dict[str, Any] = json.loads(
            text, object_pairs_hook=_reject_duplicates, parse_constant=_reject_constant
        )
        if len(json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()) > MAX_POLICY_BYTES:
            _too_large()
    except json.JSONDecodeError as error:
        raise MalformedPolicy(f"This policy contains invalid Json at {describe_json_error(error)}") from None
    except ValueError, RecursionError:
        raise MalformedPolicy("This policy contains invalid Json") from None
    if text.count("?") > MAX_SINGLE_WILDCARDS:
        raise MalformedPolicy(f"A policy can hold {MAX_SINGLE_WILDCARDS} question marks at most")
    return document


def _too_large() -> NoReturn:
    raise MalformedPolicy(f"Normalized policy document exceeds the maximum allowed size of {MAX_POLICY_BYTES} bytes")


def _reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object, rejecting duplicate keys instead of silently using the last value."""
    document = dict(pairs)
    if len(document) != len(pairs):
        names = [name for name, _ in pairs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise MalformedPolicy(f"Statement/policy already has instance of {duplicate[:100]}")
    return document


def _reject_constant(text: str) -> NoReturn:
    raise ValueError(text)


def _check_fields(document: Any, known: frozenset[str]) -> None:
    if not isinstance(document, dict):
        raise MalformedPolicy("Invalid policy syntax.")
    for name in document:
        if name not in known:
            raise MalformedPolicy(f"Unknown field {name[:100]}")


def _statement(item: Any, bucket: str) -> tuple[PolicyStatement, list[frozenset[str]]]:
    """Return the statement and, for each name under `Action`, the actions that it stands for."""
    _check_fields(item, STATEMENT_FIELDS)
    if not isinstance(item.get("Sid", ""), str):
        raise MalformedPolicy("Invalid policy syntax.")
    if "Effect" not in item:
        raise MalformedPolicy("Missing required field Effect")
    if item["Effect"] not in ("Allow", "Deny"):
        raise MalformedPolicy(f"Invalid effect: {str(item['Effect'])[:100]}")
    effect = Effect(item["Effect"])
    principals, not_principals = _principals(item, effect)
    action_names, not_actions = _element_values(item, "Action", "Policy has invalid action")
    resource_names, not_resources = _element_values(item, "Resource", "Policy has invalid resource")
    actions = tuple(_action(name.lower()) for name in action_names)
    resources = tuple(_resource(name) for name in resource_names)
    matched = [_matching_actions(name.lower()) for name in action_names]
    for name, matches in zip(action_names, matched, strict=True):
        if not matches:
            raise MalformedPolicy(f"Policy has invalid action: {name[:100]}")
    if not_actions:
        matched = [frozenset(ACTIONS).difference(*matched)]
    targets = _targets(zip(resource_names, resources, strict=True), bucket, negated=not_resources)
    matched = [frozenset(name for name in names if ACTIONS[name] in targets) for names in matched]
    if not all(matched):
        name = "NotAction" if not_actions else action_names[matched.index(frozenset())][:100]
        missing = f"{ARN_PREFIX}{bucket}{'/*' if ResourceType.BUCKET in targets else ''}"
        raise MalformedPolicy(
            f"Action does not apply to any resource(s) in statement: {name} needs a resource such as {missing}"
        )
    conditions = tuple(_conditions(item.get("Condition", {})))
    statement = PolicyStatement(
        effect, principals, not_principals, actions, not_actions, resources, not_resources, conditions
    )
    return statement, matched


def _principals(item: dict[str, Any], effect: Effect) -> tuple[PrincipalSet, bool]:
    if "NotPrincipal" in item:
        if "Principal" in item:
            raise MalformedPolicy("Statement/policy already has instance of Principal")
        if effect is Effect.ALLOW:
            raise MalformedPolicy("Allow with NotPrincipal is not allowed.")
        return parse_principals(item["NotPrincipal"]), True
    if "Principal" not in item:
        raise MalformedPolicy("Missing required field Principal")
    return parse_principals(item["Principal"]), False


def _element_values(item: dict[str, Any], name: str, message: str) -> tuple[list[str], bool]:
    """Return the values of the element `name` or its `Not` form, and whether it is negated.

    Exactly one of the two must be present.
    """
    negated = f"Not{name}" in item
    if negated == (name in item):
        raise MalformedPolicy(
            f"Statement/policy already has instance of {name}" if negated else f"Missing required field {name}"
        )
    given = item[f"Not{name}" if negated else name]
    listed = given if isinstance(given, list) else [given]
    if not listed or not all(isinstance(text, str) and text for text in listed):
        raise MalformedPolicy(message)
    return listed, negated


def _action(name: str) -> PolicyPattern:
    return PolicyPattern(name, wildcards=True, variables=False)


@lru_cache(maxsize=1024)
def _matching_actions(name: str) -> frozenset[str]:
    """Return the actions that a lowercase action pattern matches."""
    if "*" not in name and "?" not in name:
        return _BY_LOWER_CASE.get(name, frozenset())
    action = _action(name)
    return frozenset(name for name in ACTIONS if action.matches(name.lower(), lambda _key: None))


def _resource(name: str) -> PolicyPattern:
    if not name.startswith(ARN_PREFIX) or name == ARN_PREFIX:
        raise MalformedPolicy(f"Policy has invalid resource: {name[:100]}. Write {ARN_PREFIX}BUCKET/KEY")
    return PolicyPattern(name, wildcards=True, variables=True)


def _targets(resources: Iterable[tuple[str, PolicyPattern]], bucket: str, *, negated: bool) -> frozenset[ResourceType]:
    """Return the resource types (bucket, object) that the patterns, each given with its text, can match.

    Patterns that match only other buckets are rejected.
    """
    if negated:
        return frozenset(ResourceType)
    targets: set[ResourceType] = set()
    arn = ARN_PREFIX + bucket
    for name, resource in resources:
        found = set()
        if resource.overlaps_prefix(f"{arn}/"):
            found.add(ResourceType.OBJECT)
        if resource.could_match(arn):
            found.add(ResourceType.BUCKET)
        if not found:
            raise MalformedPolicy(f"Policy has invalid resource: {name[:100]} is not {arn} or below {arn}/")
        targets |= found
    return frozenset(targets)


def _conditions(given: Any) -> Iterable[PolicyCondition]:
    if not isinstance(given, dict):
        raise MalformedPolicy("Invalid policy syntax.")
    for operator_name, keys in given.items():
        if not isinstance(keys, dict) or not keys:
            raise MalformedPolicy("Invalid policy syntax.")
        for name, values in keys.items():
            yield parse_condition(operator_name, name, values)
