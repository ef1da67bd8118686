"""Parses and evaluates POST policies, which restrict what a browser may upload with a form, and until when.

See https://docs.aws.amazon.com/AmazonS3/latest/API/sigv4-HTTPPOSTConstructPolicy.html.
"""

from __future__ import annotations

import binascii
import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.contracts.json_errors import describe_json_error
from s3gateway.http.errors import S3Error

_EXEMPT_FIELDS: Final = frozenset(("awsaccesskeyid", "signature", "x-amz-signature", "policy"))
"""The fields that need no condition because they carry the policy or its signature."""
_EXEMPT_PREFIXES: Final = ("x-ignore-", "x-amz-checksum-")
"""The prefixes of other fields that need no condition: ignored fields and the file's checksums."""


@dataclass(frozen=True, slots=True)
class PostCondition:
    exact: bool
    """Whether the value must match exactly rather than by prefix."""
    field: str
    value: str

    def holds(self, value: str | None) -> bool:
        """Return whether a field meets the condition. A missing field never does, even for an empty prefix."""
        if value is None:
            return False
        # `\$` is how AWS writes a dollar sign; SDKs do not escape it.
        expected = (self.value, self.value.replace("\\$", "$"))
        if self.exact:
            return value in expected
        # S3 treats a comma-separated content type as a list, and browsers may use any of its members.
        members = [member.strip() for member in value.split(",")] if self.field == "content-type" else []
        return value.startswith(expected) and all(member.startswith(expected) for member in members if member)

    def __str__(self) -> str:
        return json.dumps(["eq" if self.exact else "starts-with", f"${self.field}", self.value])


@dataclass(frozen=True, slots=True)
class PostPolicy:
    expires_at: float
    """The expiration time in Unix seconds."""
    conditions: tuple[PostCondition, ...]
    min_bytes: int = 0
    max_bytes: int | None = None
    """The maximum file size, or None if the policy sets no limit."""

    def check(self, fields: Mapping[str, str], now_seconds: float) -> None:
        """Check a form against the policy, and raise AccessDenied naming any violation.

        `fields` is keyed by lowercase name and includes `bucket` and `key`.
        """
        if now_seconds >= self.expires_at:
            raise _denied("Policy expired.")
        for condition in self.conditions:
            if not condition.holds(fields.get(condition.field)):
                raise _denied(f"Policy Condition failed: {condition}")
        covered = _EXEMPT_FIELDS.union(condition.field for condition in self.conditions)
        extra = [name for name in fields if name not in covered and not name.startswith(_EXEMPT_PREFIXES)]
        if extra:
            raise _denied(f"Extra input fields: {', '.join(extra)}")


def parse_post_policy(encoded: str) -> PostPolicy:
    """Parse the base64-encoded JSON of a `policy` field. Raises InvalidPolicyDocument with the reason."""
    try:
        document = json.loads(binascii.a2b_base64("".join(encoded.split()), strict_mode=True))
    except json.JSONDecodeError as error:
        raise _invalid(f"Invalid JSON at {describe_json_error(error)}.") from None
    except ValueError, RecursionError:
        raise _invalid("Invalid JSON.") from None
    if not isinstance(document, dict):
        raise _invalid("Invalid JSON.")
    conditions: list[PostCondition] = []
    ranges: list[tuple[int, int]] = []
    listed = document.get("conditions")
    if not isinstance(listed, list):
        raise _invalid("Policy missing conditions.")
    for item in listed:
        match item:
            case [str() as operator, minimum, maximum] if operator.lower() == "content-length-range":
                ranges.append((_size(item, minimum), _size(item, maximum)))
            case _:
                conditions += _conditions(item)
    bounds = max((low for low, _ in ranges), default=0), min((high for _, high in ranges), default=None)
    return PostPolicy(_expiration(document), tuple(conditions), *bounds)


def _conditions(item: Any) -> list[PostCondition]:
    match item:
        case [str() as operator, str() as field, str() as value] if (
            operator.lower() in ("eq", "starts-with") and field[:1] == "$"
        ):
            return [PostCondition(operator.lower() == "eq", field[1:].lower(), value)]
        case dict() if item and all(isinstance(value, str) for value in item.values()):
            return [PostCondition(True, field.lower(), value) for field, value in item.items()]
    raise _invalid(f"Invalid condition: {json.dumps(item)}")


def _size(item: list[Any], given: Any) -> int:
    text = str(given)
    if isinstance(given, int | str) and text.isascii() and text.isdigit() and len(text) <= 18:
        return int(text)
    raise _invalid(f"Invalid condition: {json.dumps(item)}")


def _expiration(document: Mapping[str, Any]) -> float:
    text = document.get("expiration")
    if text is None:
        raise _invalid("Policy missing expiration.")
    try:
        moment = datetime.fromisoformat(text)
        if moment.tzinfo is None or text[10] != "T":
            raise ValueError(text)
        return moment.timestamp()
    except ValueError, TypeError, OverflowError:
        raise _invalid(f"Invalid 'expiration' value: {json.dumps(text)}") from None


def _invalid(what: str) -> S3Error:
    return S3Error("InvalidPolicyDocument", f"Invalid Policy: {what}")


def _denied(what: str) -> S3Error:
    return S3Error("AccessDenied", f"Invalid according to Policy: {what}")
