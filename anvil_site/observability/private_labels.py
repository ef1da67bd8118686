"""Hides the names of tenants, buckets and tiers from a scraper that may not learn them.

The hidden series are merged into one that is labelled `OTHERS`, so totals stay correct and alert rules still fire.
"""

from __future__ import annotations

import copy
import operator
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from anvil_site.observability.usage_table import OTHERS

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric
    from prometheus_client.samples import Sample

PRIVATE_LABELS: Final = frozenset(("tenant", "bucket", "tier"))


@dataclass(frozen=True, slots=True)
class VisibleNames:
    """The names that a scraper may learn: all of them, those of one tenant, or by default none."""

    everything: bool = False
    tenant: str = ""


NO_NAMES: Final = VisibleNames()
ALL_NAMES: Final = VisibleNames(everything=True)


def hide_names(family: Metric, visible: VisibleNames) -> Metric:
    """Return the family without the names that are not visible."""
    if visible.everything or all(PRIVATE_LABELS.isdisjoint(sample.labels) for sample in family.samples):
        return family
    hidden = copy.copy(family)
    hidden.samples = _merge(_relabel(sample, visible.tenant) for sample in family.samples)
    return hidden


def _relabel(sample: Sample, tenant: str) -> Sample:
    if tenant and sample.labels.get("tenant") == tenant:
        return sample
    return sample._replace(
        labels={name: OTHERS if name in PRIVATE_LABELS else value for name, value in sample.labels.items()}
    )


def _merge(samples: Iterable[Sample]) -> list[Sample]:
    """Add up the samples that have the same labels. A group is up only if all of its members are."""
    merged: dict[tuple[str, frozenset[tuple[str, str]]], Sample] = {}
    for sample in samples:
        key = sample.name, frozenset(sample.labels.items())
        if (earlier := merged.get(key)) is None:
            merged[key] = sample
        else:
            combine = min if sample.name.endswith("_up") else operator.add
            merged[key] = sample._replace(value=combine(earlier.value, sample.value))
    return list(merged.values())
