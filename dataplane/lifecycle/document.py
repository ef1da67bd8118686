"""Converts lifecycle rules to and from the JSON that is stored as a bucket document.

Only validated rules are written.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Any

from dataplane.lifecycle.rules import (
    Expiration,
    LifecycleConfig,
    LifecycleRule,
    NoncurrentExpiration,
    RuleFilter,
    Transition,
)
from dataplane.runtime.parsed_documents import cached_parser


class UnreadableRulesError(Exception):
    """The stored rules cannot be parsed, because a newer release wrote them."""


def write_configuration(configuration: LifecycleConfig) -> str:
    return json.dumps(_drop_none(asdict(configuration)), default=datetime.isoformat, ensure_ascii=False)


def _drop_none(value: Any) -> Any:
    """Return `value` with all dictionary entries that are None removed, recursively."""
    if isinstance(value, dict):
        return {name: _drop_none(each) for name, each in value.items() if each is not None}
    return [_drop_none(each) for each in value] if isinstance(value, list | tuple) else value


# The cache covers the buckets that a worker serves at a time. A thousand rules take about 1 MB.
@cached_parser
def read_configuration(text: str) -> LifecycleConfig:
    """Parse stored lifecycle rules.

    Raises `UnreadableRulesError` if any part is not understood, because rules must never be applied partially.
    """
    try:
        raw = json.loads(text)
        return LifecycleConfig(tuple(_rule(**rule) for rule in raw.pop("rules")), **raw)
    except (KeyError, TypeError, ValueError) as error:
        raise UnreadableRulesError(f"{error!r}") from error


def _rule(
    *,
    filter: dict[str, Any],
    expiration: dict[str, Any] | None = None,
    noncurrent_expiration: dict[str, Any] | None = None,
    transitions: Sequence[dict[str, Any]] = (),
    noncurrent_transitions: Sequence[dict[str, Any]] = (),
    **plain: Any,
) -> LifecycleRule:
    tags = tuple((name, value) for name, value in filter.pop("tags"))
    return LifecycleRule(
        filter=RuleFilter(tags=tags, **filter),
        expiration=Expiration(**_parse_date(expiration)) if expiration else None,
        noncurrent_expiration=NoncurrentExpiration(**noncurrent_expiration) if noncurrent_expiration else None,
        transitions=tuple(Transition(**_parse_date(each)) for each in transitions),
        noncurrent_transitions=tuple(Transition(**each) for each in noncurrent_transitions),
        **plain,
    )


def _parse_date(raw: dict[str, Any]) -> dict[str, Any]:
    return {**raw, "date": datetime.fromisoformat(raw["date"])} if "date" in raw else raw
