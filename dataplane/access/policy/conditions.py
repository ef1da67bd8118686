"""Parses and evaluates policy conditions. All IAM operators are supported except BinaryEquals, which no S3 key uses.

Source: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html.
"""

from __future__ import annotations

import enum
import operator
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any, Final

from dataplane.access.policy.catalog import actions_for_key, normalize_key
from dataplane.access.policy.patterns import ConditionLookup, PolicyPattern, Synonyms, UnresolvedCondition
from dataplane.errors import MalformedPolicy

_UNPORTABLE_TIME: Final = re.compile(r"[Tt ]24|[.,]")
_NUMBER: Final = re.compile(r"[+-]?[0-9]{1,15}(\.[0-9]{1,9})?")
_ARN_PIECE: Final = re.compile(r"(?:\$\{[^{}]*\}|[^:])*")
_ARN_PIECES: Final = 6


class Effect(enum.Enum):
    ALLOW = "Allow"
    DENY = "Deny"


class Quantifier(enum.Enum):
    ALL = "ForAllValues:"
    ANY = "ForAnyValue:"


@dataclass(frozen=True, slots=True)
class ConditionOperator:
    """A condition operator. `parse` converts a policy value, and `meets` compares a request value with the result.

    `parse` raises ValueError for a value that could never match.
    """

    parse: Callable[[str], Any]
    meets: Callable[[Any, str, ConditionLookup], bool]
    negated: bool = False


@dataclass(frozen=True, slots=True)
class PolicyCondition:
    """One operator applied to one condition key. A request value matches if it matches any value in `wanted`."""

    operator_name: str
    """The operator's name without the set quantifier and the `IfExists` suffix."""
    key: str
    wanted: tuple[Any, ...]
    actions: frozenset[str]
    """The S3 actions that can supply the key. For other actions it is treated as missing."""
    quantifier: Quantifier | None = None
    if_exists: bool = False
    written_key: str = ""
    """The key as the policy spells it, for messages."""

    def concerns(self, action: str) -> bool:
        return action in self.actions or not self.key.startswith("s3:")

    def holds(self, values: ConditionLookup, effect: Effect) -> bool:
        """Return whether the condition holds for a request, in a statement with the given effect.

        If the key's value cannot be determined, the condition holds only in a Deny statement. If the key is checked in
        another step, such as the start of a multipart upload, it holds only in an Allow statement.
        """
        found = values(self.key)
        if found is UnresolvedCondition.SETTLED:
            return effect is Effect.ALLOW
        if found is UnresolvedCondition.UNKNOWN:
            return effect is Effect.DENY
        if self.operator_name == NULL:
            return (not found) in self.wanted
        kind = OPERATORS[self.operator_name]
        if not found:
            return self.if_exists or self.quantifier is Quantifier.ALL or (kind.negated and self.quantifier is None)
        outcomes = [
            any(kind.meets(expected, value, values) for expected in self.wanted) != kind.negated for value in found
        ]
        quantifier = None if isinstance(found, Synonyms) else self.quantifier
        every = quantifier is Quantifier.ALL or (kind.negated and quantifier is None)
        return all(outcomes) if every else any(outcomes)


def parse_condition(operator_text: str, written_key: str, given: Any) -> PolicyCondition:
    """Parse one condition, raising `MalformedPolicy` if it is invalid.

    Any key is accepted here; `key_support.py` finds those that cannot be evaluated.
    """
    key = normalize_key(written_key)
    actions = actions_for_key(key) or frozenset()
    name, quantifier = operator_text, None
    for candidate in Quantifier:
        if name.startswith(candidate.value):
            name, quantifier = name.removeprefix(candidate.value), candidate
    if_exists = name.endswith("IfExists")
    name = name.removesuffix("IfExists")
    if name not in OPERATORS or (name == NULL and name != operator_text):
        raise MalformedPolicy(f"Invalid Condition type : {operator_text[:100]}")
    listed = given if isinstance(given, list) else [given]
    if not listed:
        raise MalformedPolicy(f"Condition {operator_text} of {key[:100]} has no values")
    parse = OPERATORS[name].parse
    expected = tuple(_parse_value(parse, name, value) for value in listed)
    return PolicyCondition(name, key, expected, actions, quantifier, if_exists, written_key)


def _parse_value(parse: Callable[[str], Any], name: str, value: Any) -> Any:
    if isinstance(value, bool):
        value = str(value).lower()
    elif isinstance(value, int | float):
        value = str(value)
    try:
        if isinstance(value, str):
            return parse(value)
    except ValueError:
        pass
    if name in ("IpAddress", "NotIpAddress"):
        raise MalformedPolicy("Invalid IP address in Conditions")
    raise MalformedPolicy(f"Invalid value in Conditions for operator {name}")


# Strings


def _equals(expected: PolicyPattern, value: str, values: ConditionLookup) -> bool:
    return expected.text(values) == value


def _equals_ignore_case(expected: PolicyPattern, value: str, values: ConditionLookup) -> bool:
    text = expected.text(values)
    return text is not None and text.casefold() == value.casefold()


def _like(expected: PolicyPattern, value: str, values: ConditionLookup) -> bool:
    return expected.matches(value, values)


_exact: Final = partial(PolicyPattern, wildcards=False, variables=True)
_pattern: Final = partial(PolicyPattern, wildcards=True, variables=True)


# Numbers and dates


def _number(text: str) -> float:
    if _NUMBER.fullmatch(text) is None:
        raise ValueError(text)
    return float(text)


def _portable_time(text: str) -> str:
    """Read a time as nodes on Python 3.11 did. Later versions accept the hour 24 and refuse some fractions."""
    if re.search(r"[Tt ]24", text):
        raise ValueError(text)
    text = re.sub(r"([Tt ]\d\d)(:\d\d)?(?=[.,])", lambda found: f"{found[1]}{found[2] or ':00'}:00", text)
    return re.sub(r"[.,](?=[Z+-])", "", text)


def _timestamp(text: str) -> float:
    """Parse an ISO 8601 time or a Unix timestamp into Unix seconds. The time zone defaults to UTC."""
    if _NUMBER.fullmatch(text):
        return float(text)
    moment = datetime.fromisoformat(_portable_time(text) if _UNPORTABLE_TIME.search(text) else text)
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


def _ordered(
    parse: Callable[[str], float], holds: Callable[[float, float], bool], *, negated: bool = False
) -> ConditionOperator:
    def meets(wanted: float, value: str, _values: ConditionLookup) -> bool:
        try:
            return holds(parse(value), wanted)
        except ValueError, OverflowError:
            return False

    return ConditionOperator(parse, meets, negated)


def _ordered_family(prefix: str, parse: Callable[[str], float]) -> dict[str, ConditionOperator]:
    return {
        f"{prefix}Equals": _ordered(parse, operator.eq),
        f"{prefix}NotEquals": _ordered(parse, operator.eq, negated=True),
        f"{prefix}LessThan": _ordered(parse, operator.lt),
        f"{prefix}LessThanEquals": _ordered(parse, operator.le),
        f"{prefix}GreaterThan": _ordered(parse, operator.gt),
        f"{prefix}GreaterThanEquals": _ordered(parse, operator.ge),
    }


# Booleans, IP addresses and ARNs


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError(text)
    return text.lower() == "true"


def _bool_equals(expected: bool, value: str, _values: ConditionLookup) -> bool:
    return (value.lower() == "true") == expected


def _network(text: str) -> IPv4Network | IPv6Network:
    return ip_network(text, strict=False)


def _in_network(expected: IPv4Network | IPv6Network, value: str, _values: ConditionLookup) -> bool:
    try:
        return ip_address(value) in expected
    except ValueError:
        return False


def _arn(text: str) -> tuple[PolicyPattern, ...]:
    """Split an ARN pattern into six component patterns, so that `*` can match a colon only in the last one."""
    pieces: list[str] = []
    position = 0
    while len(pieces) < _ARN_PIECES - 1:
        match = _ARN_PIECE.match(text, position)
        assert match is not None, "it matches the empty text"
        if match.end() == len(text):
            raise ValueError(text)
        pieces.append(match.group())
        position = match.end() + 1
    return tuple(_pattern(piece) for piece in (*pieces, text[position:]))


def _arn_like(expected: tuple[PolicyPattern, ...], value: str, values: ConditionLookup) -> bool:
    pieces = value.split(":", _ARN_PIECES - 1)
    return len(pieces) == _ARN_PIECES and all(
        pattern.matches(piece, values) for pattern, piece in zip(expected, pieces, strict=True)
    )


NULL: Final = "Null"

OPERATORS: Final[dict[str, ConditionOperator]] = {
    "StringEquals": ConditionOperator(_exact, _equals),
    "StringNotEquals": ConditionOperator(_exact, _equals, negated=True),
    "StringEqualsIgnoreCase": ConditionOperator(_exact, _equals_ignore_case),
    "StringNotEqualsIgnoreCase": ConditionOperator(_exact, _equals_ignore_case, negated=True),
    "StringLike": ConditionOperator(_pattern, _like),
    "StringNotLike": ConditionOperator(_pattern, _like, negated=True),
    **_ordered_family("Numeric", _number),
    **_ordered_family("Date", _timestamp),
    "Bool": ConditionOperator(_boolean, _bool_equals),
    "IpAddress": ConditionOperator(_network, _in_network),
    "NotIpAddress": ConditionOperator(_network, _in_network, negated=True),
    "ArnEquals": ConditionOperator(_arn, _arn_like),
    "ArnLike": ConditionOperator(_arn, _arn_like),
    "ArnNotEquals": ConditionOperator(_arn, _arn_like, negated=True),
    "ArnNotLike": ConditionOperator(_arn, _arn_like, negated=True),
    NULL: ConditionOperator(_boolean, _bool_equals),
}
"""The condition operators by name. `Null` tests whether the key is missing and compares no value."""
