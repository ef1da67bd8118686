"""Parses and evaluates identity and trust policies, with IAM's error messages.

Identity policies belong to users, groups, roles and sessions. Unlike bucket policies, they can refer to any service.
Statements about services that Anvil does not provide are stored but have no effect.

Sources: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html and
.../reference_policies_evaluation-logic.html.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from dataplane.access.policy.conditions import Effect, PolicyCondition, parse_condition
from dataplane.access.policy.document import DENY_ALL, Policy, PolicyRequest, PolicyStatement
from dataplane.access.policy.key_support import require_supported, unsupported_keys, without_unsupported
from dataplane.access.policy.parse import load_document
from dataplane.access.policy.patterns import PolicyPattern
from dataplane.access.policy.principals import EVERYONE, parse_principals
from dataplane.access.policy.scope import KeyScope, scope_of_policy
from dataplane.contracts.identity import IdentityPolicyResult
from dataplane.errors import MalformedPolicy
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.runtime.parsed_documents import cached_parser

logger = logging.getLogger("dataplane.access.policy.identity")

NO_POLICY: Final = Policy((), is_public=False)

_VERSIONS: Final = ("2012-10-17", "2008-10-17")
_SID: Final = re.compile(r"[A-Za-z0-9]*")
_ACTION: Final = re.compile(r"\*|[A-Za-z0-9-]+:[A-Za-z0-9*?_-]+")
_RESOURCE: Final = re.compile(r"\*|arn:[^:]*:[^:]*:[^:]*:[^:]*:.+", re.DOTALL)
_WITHOUT_RESOURCE: Final = ("admin:", "kms:")
"""The prefixes of MinIO actions whose statements have no resource. They are accepted but have no effect."""
_FIELDS: Final = frozenset(("Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"))
_TRUST_FIELDS: Final = frozenset(("Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Condition"))


@dataclass(frozen=True, slots=True)
class IdentityPolicies:
    """The policies of an identity: the union of its own policies, restricted by each of the `limits`."""

    own: Policy = NO_POLICY
    limits: tuple[Policy, ...] = ()
    """The permissions boundary and session policy. Each of them must allow a request."""

    def standing(self, question: PolicyRequest, /, *, below: bool = False) -> IdentityPolicyResult:
        """Evaluate a request against the identity's policies and limits.

        Set `below` for a request that lists its keys in the body, to test whether any key could be allowed. Each key
        must then be authorized separately.
        """
        effects = [policy.evaluate_any(question) if below else policy.evaluate(question) for policy in self.limits]
        own = self.own.evaluate_any(question) if below else self.own.evaluate(question)
        if own is Effect.DENY or Effect.DENY in effects:
            return IdentityPolicyResult.DENIED
        if any(effect is None for effect in effects):
            return IdentityPolicyResult.CAPPED
        return IdentityPolicyResult.ALLOWED if own is Effect.ALLOW else IdentityPolicyResult.SILENT

    def scope(self, question: PolicyRequest, bucket: str, granted: KeyScope, /) -> KeyScope:
        """Return the keys that the identity may access through its policies or `granted`, within its limits."""
        own = scope_of_policy(self.own, question, bucket)
        scope = own.allowed.joined(granted).demote(own.denied)
        for policy in self.limits:
            limit = scope_of_policy(policy, question, bucket)
            scope = scope.within(limit.allowed).demote(limit.denied)
        return scope

    def denied_keys(self, question: PolicyRequest, bucket: str, /) -> KeyRanges:
        """Return an upper bound on the keys that the identity's policies and limits deny explicitly."""
        return scope_of_policy(merge_policies((self.own, *self.limits)), question, bucket).denied

    def needs_existing_tags(self, actions: Sequence[str]) -> bool:
        return any(policy.needs_existing_tags(actions) for policy in (self.own, *self.limits))

    def needs_request_tags(self, actions: Sequence[str]) -> bool:
        return any(policy.needs_request_tags(actions) for policy in (self.own, *self.limits))

    def limited(self, policy: Policy) -> IdentityPolicies:
        return replace(self, limits=(*self.limits, policy))


def merge_policies(policies: Iterable[Policy]) -> Policy:
    """Return one policy that contains the statements of all the given policies."""
    return Policy(tuple(statement for policy in policies for statement in policy.statements), is_public=False)


def parse_identity_policy(text: str, *, stored: bool = False) -> Policy:
    """Parse an identity policy.

    Raises `MalformedPolicy` if it is invalid or, unless `stored` is set, uses a condition key that cannot be evaluated.
    """
    statements = tuple(_identity_statement(item) for item in _statements(text, _FIELDS))
    if not stored:
        require_supported(statements)
    return Policy(statements, is_public=False)


def parse_service_policy(text: str, service: str, *, stored: bool = False) -> Policy:
    """Parse the resource policy of a non-S3 service such as `s3vectors`, which applies to callers in its own tenant.

    Raises the same errors as `parse_identity_policy`.
    """
    statements = []
    for item in _statements(text, _FIELDS | _TRUST_FIELDS):
        names, _ = _element_values(item, "Action", "actions")
        for name in names:
            if not name.lower().startswith(f"{service}:"):
                raise MalformedPolicy(f"Action {name[:100]} does not begin with {service}:")
        statements.append(replace(_identity_statement(item), **_principals(item)))
    if not stored:
        require_supported(statements)
    return Policy(tuple(statements), is_public=False)


def _principals(item: dict[str, Any]) -> dict[str, Any]:
    not_principals = "NotPrincipal" in item
    if not_principals == ("Principal" in item):
        raise MalformedPolicy("A statement must contain one of Principal and NotPrincipal.")
    principals = parse_principals(item["NotPrincipal" if not_principals else "Principal"])
    return {"principals": principals, "not_principals": not_principals}


def parse_trust_policy(text: str, *, accountless: bool = False, stored: bool = False) -> Policy:
    """Parse a role's trust policy.

    With `accountless`, principals may omit their account. Raises the same errors as `parse_identity_policy`.
    """
    statements = tuple(_trust_statement(item) for item in _statements(text, _TRUST_FIELDS))
    if not accountless and any(statement.principals.accountless for statement in statements):
        raise MalformedPolicy("Invalid principal in policy")
    if not stored:
        require_supported(statements, trust=True)
    return Policy(statements, is_public=False)


@cached_parser
def read_stored_policy(text: str) -> Policy:
    """Parse a stored identity policy. If this release cannot parse it, return a policy that denies everything."""
    try:
        return restrict_unsupported_keys(parse_identity_policy(text, stored=True))
    except MalformedPolicy as error:
        logger.error("A stored policy cannot be read, so it denies everything: %s", error)
        return DENY_ALL


@cached_parser
def read_stored_trust(text: str, *, accountless: bool) -> Policy:
    """Return a role's stored trust policy. Raises `MalformedPolicy`."""
    return restrict_unsupported_keys(parse_trust_policy(text, accountless=accountless, stored=True), trust=True)


def restrict_unsupported_keys(policy: Policy, *, trust: bool = False) -> Policy:
    """Return a stored policy in which a condition key that cannot be evaluated gives no access, and log that key."""
    found = next(unsupported_keys(policy.statements, trust=trust), None)
    if found is None:
        return policy
    logger.warning(
        "A stored policy may refuse more than it says: the condition key %s `anvil policy check` lists such policies.",
        found,
    )
    return Policy(tuple(without_unsupported(policy.statements, trust=trust)), policy.is_public)


def _statements(text: str, fields: frozenset[str]) -> list[dict[str, Any]]:
    try:
        document = load_document(text)
    except MalformedPolicy as error:
        raise MalformedPolicy(f"Syntax errors in policy. {error}.") from None
    if document.get("Version", _VERSIONS[-1]) not in _VERSIONS:
        raise MalformedPolicy("Policy document must be version 2012-10-17 or greater.")
    if "${" in text and document.get("Version") != _VERSIONS[0]:
        raise MalformedPolicy(f"Policy variables need the Version {_VERSIONS[0]}.")
    if unknown := document.keys() - {"Version", "Id", "Statement"}:
        raise MalformedPolicy(f"Syntax errors in policy. {min(unknown)[:100]!r} is none of Version, Id and Statement.")
    if not document.get("Statement"):
        raise MalformedPolicy("Syntax errors in policy. Statement is missing or empty.")
    given = document["Statement"]
    listed: list[Any] = given if isinstance(given, list) else [given]
    sids = []
    for number, item in enumerate(listed, start=1):
        if not isinstance(item, dict):
            raise MalformedPolicy(f"Syntax errors in policy. Statement {number} is not a JSON object.")
        for name in item:
            if name not in fields:
                if name in ("Principal", "NotPrincipal"):
                    raise MalformedPolicy("Policy document should not specify a principal.")
                raise MalformedPolicy(f"Has prohibited field {name[:100]}")
        sid = item.get("Sid", "")
        if not isinstance(sid, str) or _SID.fullmatch(sid) is None:
            raise MalformedPolicy("Statement IDs (SID) can hold letters and digits only.")
        if sid:
            sids.append(sid)
    if len(set(sids)) < len(sids):
        raise MalformedPolicy("Statement IDs (SID) in a single policy must be unique.")
    return listed


def _identity_statement(item: dict[str, Any]) -> PolicyStatement:
    lacks_resource = "Action" in item and "Resource" not in item and "NotResource" not in item
    if lacks_resource and all(
        name.lower().startswith(_WITHOUT_RESOURCE) for name in _element_values(item, "Action", "actions")[0]
    ):
        item = {**item, "Resource": "*"}
    names, not_resources = _element_values(item, "Resource", "resources")
    for name in names:
        if _RESOURCE.fullmatch(name) is None:
            raise MalformedPolicy(f'Resource {name[:100]} must be in ARN format or "*".')
    resources = tuple(PolicyPattern(name, wildcards=True, variables=True) for name in names)
    actions, not_actions = _actions(item)
    return PolicyStatement(
        _effect(item), EVERYONE, False, actions, not_actions, resources, not_resources, _conditions(item)
    )


def _trust_statement(item: dict[str, Any]) -> PolicyStatement:
    not_principals = "NotPrincipal" in item
    if not_principals == ("Principal" in item):
        raise MalformedPolicy("Trust policy statement must contain one of Principal and NotPrincipal.")
    effect = _effect(item)
    if not_principals and effect is Effect.ALLOW:
        raise MalformedPolicy("Allow with NotPrincipal is not allowed.")
    principals = parse_principals(item["NotPrincipal" if not_principals else "Principal"], federated=True)
    actions, not_actions = _actions(item)
    for action in actions:
        if not action.could_match("sts:") and not action.overlaps_prefix("sts:"):
            raise MalformedPolicy("AssumeRole policy may only specify STS AssumeRole actions.")
    # A trust policy names no resource, because it applies to its role.
    return PolicyStatement(effect, principals, not_principals, actions, not_actions, (), True, _conditions(item))


def _effect(item: dict[str, Any]) -> Effect:
    if item.get("Effect") not in ("Allow", "Deny"):
        raise MalformedPolicy(f"Invalid effect: {str(item.get('Effect'))[:100]}")
    return Effect(item["Effect"])


def _element_values(item: dict[str, Any], name: str, what: str) -> tuple[list[str], bool]:
    """Return the values of the element `name` or its `Not` form, and whether it is negated.

    Exactly one of the two must be present.
    """
    negated = f"Not{name}" in item
    if negated and name in item:
        raise MalformedPolicy(f"Policy statement cannot contain both {name} and Not{name}.")
    given = item.get(f"Not{name}" if negated else name)
    listed: list[Any] = given if isinstance(given, list) else [given]
    if not listed or not all(isinstance(text, str) and text for text in listed):
        raise MalformedPolicy(f"Policy statement must contain {what}.")
    return listed, negated


def _actions(item: dict[str, Any]) -> tuple[tuple[PolicyPattern, ...], bool]:
    names, negated = _element_values(item, "Action", "actions")
    for name in names:
        if _ACTION.fullmatch(name) is None:
            raise MalformedPolicy("Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc.")
    return tuple(PolicyPattern(name.lower(), wildcards=True, variables=False) for name in names), negated


def _conditions(item: dict[str, Any]) -> tuple[PolicyCondition, ...]:
    given = item.get("Condition", {})
    if not isinstance(given, dict) or not all(isinstance(keys, dict) and keys for keys in given.values()):
        raise MalformedPolicy('Syntax errors in policy. Write a Condition as {"OPERATOR": {"KEY": "VALUE"}}.')
    return tuple(
        parse_condition(operator_name, name, values)
        for operator_name, keys in given.items()
        for name, values in keys.items()
    )
