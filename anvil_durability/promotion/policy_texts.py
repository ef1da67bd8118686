"""Combines two versions of a policy, so that nothing is allowed that either has taken away."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Final

_NOTHING: Final = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::-/*"}
"""A statement without any effect, because a policy needs at least one."""
_NOBODY: Final = {"Effect": "Deny", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}


def denials(texts: Iterable[str]) -> str | None:
    """Return a policy of the statements that deny, or None if there are none."""
    return _document([each for text in texts for each in _statements(text) if _denies(each)])


def narrowest(ours: str, theirs: str) -> str | None:
    """Return a policy of the statements that both have, and of those that deny. Return None if there are none."""
    own, other = _statements(ours), _statements(theirs)
    kept = [each for each in own if _denies(each) or each in other]
    return _document([*kept, *(each for each in other if _denies(each) and each not in own)])


def empty(*, is_trust_policy: bool) -> str:
    return str(_document([_NOBODY if is_trust_policy else _NOTHING]))


def _statements(text: str) -> list[dict[str, Any]]:
    """Return the statements without their IDs, which two policies may share."""
    found = json.loads(text).get("Statement", [])
    return [
        {name: each[name] for name in each if name != "Sid"} for each in (found if isinstance(found, list) else [found])
    ]


def _denies(statement: dict[str, Any]) -> bool:
    return statement.get("Effect") != "Allow"


def _document(statements: list[dict[str, Any]]) -> str | None:
    return json.dumps({"Version": "2012-10-17", "Statement": statements}) if statements else None
