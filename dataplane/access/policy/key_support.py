"""Finds the condition keys in a policy that Anvil cannot evaluate.

Such a key has no value in any request, so a Deny that depends on it would silently never apply. A new policy that uses
one is rejected. In a stored policy, the condition holds in a Deny and fails in an Allow, like any unknown value.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from dataplane.access.policy.catalog import KEYS_AS_WRITTEN, TAG_SUFFIXED_KEYS, actions_for_key
from dataplane.access.policy.conditions import Effect, PolicyCondition
from dataplane.access.policy.document import PolicyStatement
from dataplane.errors import MalformedPolicy

_SUPPORTED_SERVICES: Final = ("s3", "s3tables", "s3vectors", "iam", "sts", "relation")
"""The services whose actions have an effect here."""
CLAIMS: Final = ("amr", "app_id", "aud", "azp", "email", "groups", "oaud", "sub")
"""The claims of a web identity token that a trust policy can use as `PROVIDER:CLAIM`."""
_OTHER_SERVICES: Final = frozenset((
    "athena", "autoscaling", "backup", "cloudformation", "cloudwatch", "codebuild", "dynamodb", "ec2", "ecr", "ecs",
    "eks", "elasticfilesystem", "elasticloadbalancing", "events", "glue", "identitycenter", "identitystore", "kms",
    "lambda", "logs", "organizations", "rds", "s3-object-lambda", "s3-outposts", "s3express", "s3tables", "sagemaker",
    "saml", "secretsmanager", "sns", "sqs", "ssm",
))  # fmt: skip
"""Prefixes of AWS services that do not exist here. No request has their keys, so they are correctly absent."""
_MINIO_PREFIXES: Final = ("jwt", "ldap", "svc")
_PROVIDER: Final = re.compile(r".*[./:].*|localhost")

_OBJECT_TAGS: Final = "Tags of buckets and indexes are not available to policies. For objects use {}."
_TAG_KEYS: Final = {
    "aws:requesttag": _OBJECT_TAGS.format("s3:RequestObjectTag/KEY"),
    "aws:resourcetag": _OBJECT_TAGS.format("s3:ExistingObjectTag/KEY"),
    "aws:tagkeys": _OBJECT_TAGS.format("s3:RequestObjectTagKeys"),
}
"""The advice for tag keys that are evaluated for IAM and STS, but not for S3 and S3 Vectors."""
_ADVICE: Final = {
    "aws:federatedprovider": "Sessions do not record their provider. Use aws:PrincipalArn with the role's ARN.",
    "aws:groups": "Attach the policy to the group instead.",
    "s3:buckettag": _TAG_KEYS["aws:resourcetag"],
    "s3:resourcetag": _TAG_KEYS["aws:resourcetag"],
    "s3:locationconstraint": "Use aws:RequestedRegion, the region in which the bucket is created.",
    "sts:durationseconds": "Set the role's maximum session duration instead.",
}
_SESSION_CLAIMS: Final = "Sessions do not carry claims. Pass the claim as a session tag and use aws:PrincipalTag/KEY."


class UnsupportedKey(NamedTuple):
    statement: int
    """The position of the statement in its policy, from 1."""
    effect: Effect
    key: str
    advice: str

    def __str__(self) -> str:
        return f"{self.key[:200]!r} in statement {self.statement} cannot be evaluated. {self.advice}"


def require_supported(statements: Iterable[PolicyStatement], *, trust: bool = False) -> None:
    """Raise `MalformedPolicy` for the first key that cannot be evaluated."""
    for found in unsupported_keys(statements, trust=trust):
        raise MalformedPolicy(f"Policy has an invalid condition key: {found}")


def unsupported_keys(statements: Iterable[PolicyStatement], *, trust: bool = False) -> Iterator[UnsupportedKey]:
    """Yield the keys that cannot be evaluated. Statements about other services only may use any key."""
    for number, statement in enumerate(statements, 1):
        if statement.conditions and any(_covers(statement, service) for service in _SUPPORTED_SERVICES):
            for condition in statement.conditions:
                if advice := _advice(condition, statement, trust=trust):
                    yield UnsupportedKey(number, statement.effect, condition.written_key, advice)


def without_unsupported(statements: Iterable[PolicyStatement], *, trust: bool = False) -> Iterator[PolicyStatement]:
    """Omit each Allow with a key that cannot be evaluated, and each Deny's conditions on such keys."""
    for statement in statements:
        keys = {found.key for found in unsupported_keys([statement], trust=trust)}
        if not keys:
            yield statement
        elif statement.effect is Effect.DENY:
            kept = tuple(condition for condition in statement.conditions if condition.written_key not in keys)
            yield replace(statement, conditions=kept)


def _covers(statement: PolicyStatement, service: str) -> bool:
    """Return whether the statement may apply to any action of the service."""
    if statement.not_actions:
        return statement.matches_action(f"{service}:any-action")
    return any(pattern.overlaps_prefix(f"{service}:") for pattern in statement.actions)


def _advice(condition: PolicyCondition, statement: PolicyStatement, *, trust: bool) -> str:
    """Return what to do about the condition's key, or "" if it can be evaluated."""
    key = condition.key
    name = key.partition("/")[0]
    if actions_for_key(key) is not None:
        on_storage = not trust and any(_covers(statement, service) for service in ("s3", "s3tables", "s3vectors"))
        return _TAG_KEYS.get(name, "") if on_storage else ""
    if name in _ADVICE:
        return _ADVICE[name]
    if name in TAG_SUFFIXED_KEYS:
        return f"Name the tag after a slash: {condition.written_key.partition('/')[0]}/KEY."
    prefix = key.partition(":")[0]
    if prefix in ("aws", *_SUPPORTED_SERVICES) or ":" not in key:
        return _suggest_key(name)
    if prefix in _MINIO_PREFIXES:
        return f"Only MinIO has this key. {_SESSION_CLAIMS}"
    if prefix in _OTHER_SERVICES or _names_service(statement, prefix):
        return ""
    provider, _, claim = key.rpartition(":")
    if trust:
        return "" if claim in CLAIMS else f"A trust policy can use these claims of a provider: {', '.join(CLAIMS)}."
    return _SESSION_CLAIMS if _PROVIDER.fullmatch(provider) else _suggest_key(name)


def _names_service(statement: PolicyStatement, service: str) -> bool:
    """Return whether an action of the statement names the service explicitly."""
    return any(str(pattern.tokens[0]).startswith(f"{service}:") for pattern in statement.actions)


def _suggest_key(name: str) -> str:
    """Suggest the known key with the same name under another prefix, or else the one with the most similar name."""
    known = {key.lower(): key for key in KEYS_AS_WRITTEN}
    name = name[:100]
    same_name = [key for key in known if key.partition(":")[2] == name.rpartition(":")[2]]
    for key in same_name or difflib.get_close_matches(name, known, n=1, cutoff=0.75):
        return f"Did you mean {known[key]}{'/KEY' if key in TAG_SUFFIXED_KEYS else ''}?"
    return "The reference of IAM and STS lists the supported keys."
