"""Determines whether a bucket policy is public according to S3's rules.

An Allow statement is not public if it names specific principals, or requires a fixed value for a key that identifies
the caller or its location. Source: "The meaning of public" in
https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html.
"""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network
from typing import Final

from dataplane.access.policy.conditions import Effect, PolicyCondition, Quantifier
from dataplane.access.policy.document import ARN_PREFIX, PolicyStatement
from dataplane.access.policy.patterns import PolicyPattern, Wildcard

_MIN_IPV4_PREFIX: Final = 8
_MIN_IPV6_PREFIX: Final = 32
"""The shortest network prefixes that S3 does not consider public."""
_PRIVATE: Final = tuple(IPv4Network(text) for text in ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"))
_IDENTITIES: Final = frozenset((
    "aws:userid", "aws:principalarn", "aws:principalaccount", "aws:principalorgid", "aws:sourcevpc", "aws:sourcevpce",
    "aws:sourceowner", "s3:dataaccesspointaccount", "s3:dataaccesspointarn",
    "s3:x-amz-server-side-encryption-aws-kms-key-id",
))  # fmt: skip
_EQUALITY_OPERATORS: Final = frozenset(("StringEquals", "StringLike", "StringEqualsIgnoreCase", "ArnEquals", "ArnLike"))


def is_public(statements: tuple[PolicyStatement, ...]) -> bool:
    return any(
        statement.effect is Effect.ALLOW
        and (statement.not_principals or statement.principals.everyone)
        and not any(_restricts_access(condition) for condition in statement.conditions)
        for statement in statements
    )


def may_publish(statements: tuple[PolicyStatement, ...], path: str) -> bool:
    """Return whether a public statement may allow downloading `bucket/key`, or anything below `bucket/folder/`."""
    return any(
        is_public((each,)) and each.matches_action("s3:GetObject") and _reaches(each, path) for each in statements
    )


def _reaches(statement: PolicyStatement, path: str) -> bool:
    arn, patterns = ARN_PREFIX + path, statement.resources
    is_folder = path.endswith("/")
    if statement.not_resources:  # Only a pattern with a final `*` excludes all of a folder.
        complete = (each for each in patterns if not is_folder or each.tokens[-1] is Wildcard.ANY)
        return not any(each.matches(arn, lambda _key: None) for each in complete)
    return any(each.overlaps_prefix(arn) if is_folder else each.could_match(arn) for each in patterns)


def _restricts_access(condition: PolicyCondition) -> bool:
    if condition.if_exists or condition.quantifier is Quantifier.ALL:
        return False  # A request without the key satisfies the condition.
    if condition.key == "aws:sourceip":
        return condition.operator_name == "IpAddress" and all(map(_is_narrow, condition.wanted))
    return (
        condition.key in _IDENTITIES
        and condition.operator_name in _EQUALITY_OPERATORS
        and all(_is_fixed(wanted) for wanted in condition.wanted)
    )


def _is_narrow(network: IPv4Network | IPv6Network) -> bool:
    if isinstance(network, IPv6Network):
        return network.prefixlen >= _MIN_IPV6_PREFIX
    return network.prefixlen >= _MIN_IPV4_PREFIX or any(network.subnet_of(private) for private in _PRIVATE)


def _is_fixed(wanted: PolicyPattern | tuple[PolicyPattern, ...]) -> bool:
    return all(pattern.is_fixed for pattern in (wanted if isinstance(wanted, tuple) else (wanted,)))
