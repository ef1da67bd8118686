"""What is left of the series whose names a scraper may not learn."""

from __future__ import annotations

from prometheus_client.core import GaugeMetricFamily

from anvil_site.observability.private_labels import ALL_NAMES, NO_NAMES, VisibleNames, hide_names


def shown(name: str, label: str, values: dict[str, int], visible: VisibleNames) -> dict[str, float]:
    family = GaugeMetricFamily(name, "", labels=[label])
    for each, value in values.items():
        family.add_metric([each], value)
    return {sample.labels[label]: sample.value for sample in hide_names(family, visible).samples}


def test_totals_survive() -> None:
    sizes = {"acme": 1, "shop": 2, "bank": 4}
    assert shown("anvil_tenant_bytes", "tenant", sizes, NO_NAMES) == {"(others)": 7}
    assert shown("anvil_tenant_bytes", "tenant", sizes, VisibleNames(tenant="acme")) == {"acme": 1, "(others)": 6}
    assert shown("anvil_tenant_bytes", "tenant", sizes, ALL_NAMES) == sizes


def test_one_failed_tier_still_raises_the_alert() -> None:
    assert shown("anvil_tier_up", "tier", {"COLD": 1, "ICE": 0, "TAPE": 1}, NO_NAMES) == {"(others)": 0}
