"""The dashboard asks for metrics and labels that Prometheus has of a node, and shows all that alerts watch."""

from __future__ import annotations

import re
import shutil
import subprocess
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
import yaml

from anvil_site.observability.metrics_endpoint import NODE_METRICS
from dataplane.telemetry.metrics import DEFINITIONS
from tests.support.programs.dashboard import Query, dashboard, queries
from tests.tidy.test_alerts import rules

SCRAPED = {"job", "instance"}
"""Labels that Prometheus adds to each series; a node's own `job` becomes `exported_job`."""
PROMETHEUS_OWN = {"up": SCRAPED, "ALERTS": {"alertname", "alertstate"}}
"""Series that no node has; they also show nodes that have been down for so long that Grafana does not offer them."""
FOLLOWS = {'job="$job"', 'instance=~"$instance"'}
_SELECTOR = re.compile(r"(\w+)\{([^}]*)\}")
_METRIC = re.compile(r"\banvil_\w+")
_GROUPED = re.compile(r"\bby \(([^)]*)\)")
_VARIABLE = re.compile(r"label_values\((.*), (\w+)\)")


def series() -> dict[str, set[str]]:
    """The labels of each series, by name."""
    known = dict(PROMETHEUS_OWN)
    for name, kind, labels, _ in (*DEFINITIONS, *NODE_METRICS):
        stored = {"exported_job" if label == "job" else label for label in labels} | SCRAPED
        if kind == "histogram":
            known |= {f"{name}_bucket": stored | {"le"}, f"{name}_sum": stored, f"{name}_count": stored}
        else:
            known[name] = stored
    return known


@pytest.mark.parametrize("query", queries(), ids=lambda query: f"{query.panel}: {query.legend}")
def test_metrics_and_labels_exist(query: Query) -> None:
    known, found = series(), set[str]()
    selectors = _SELECTOR.findall(query.expression)
    assert set(_METRIC.findall(query.expression)) <= {name for name, _ in selectors}, "a metric without {...}"
    for name, inside in selectors:
        assert name in known, f"no such metric: {name}"
        matchers = inside.split(", ")
        assert {re.split("[=!]", matcher)[0] for matcher in matchers} <= known[name], inside
        assert name in PROMETHEUS_OWN or set(matchers) >= FOLLOWS, f"{name} ignores the choice of job and node"
        found |= known[name]
    grouped = {label for labels in _GROUPED.findall(query.expression) for label in labels.split(", ")}
    assert grouped <= found
    assert set(re.findall(r"{{(\w+)}}", query.legend)) <= (grouped or found), "the legend names a label that is gone"


def test_variables_exist() -> None:
    variables = [each for each in dashboard()["templating"]["list"] if each["type"] == "query"]
    assert {each["name"] for each in variables} > SCRAPED
    for variable in variables:
        match = _VARIABLE.fullmatch(variable["query"]["query"])
        assert match is not None
        assert match[2] in series()[match[1].partition("{")[0]], variable["name"]


def test_all_that_alerts_watch_is_shown() -> None:
    watched = {name for rule in rules() for name in _METRIC.findall(rule["expr"])}
    assert not watched - {name for query in queries() for name in _METRIC.findall(query.expression)}


def test_panels_have_places_of_their_own() -> None:
    """Grafana would move those that overlap, and mix up those with the same id."""
    panels = dashboard()["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    assert all(panel["gridPos"]["x"] + panel["gridPos"]["w"] <= 24 for panel in panels)
    assert not [(one["title"], two["title"]) for one, two in combinations(panels, 2) if _overlap(one, two)]


def _overlap(one: dict[str, Any], two: dict[str, Any]) -> bool:
    a, b = one["gridPos"], two["gridPos"]
    return all(a[at] < b[at] + b[size] and b[at] < a[at] + a[size] for at, size in (("x", "w"), ("y", "h")))


@pytest.mark.slow  # It needs promtool, which `make test-slow` installs.
def test_expressions_parse(tmp_path: Path) -> None:
    promtool = shutil.which("promtool")
    if promtool is None:
        pytest.skip("promtool is not installed: .ci/system-packages")
    recorded = [{"record": f"panel:{number}", "expr": query.sent()} for number, query in enumerate(queries())]
    path = tmp_path / "rules.yml"
    path.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": recorded}]}))
    ran = subprocess.run([promtool, "check", "rules", str(path)], check=False, capture_output=True, text=True)
    assert ran.returncode == 0, ran.stdout + ran.stderr
