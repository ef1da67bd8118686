"""Each alert is valid, names a page that exists, and can fire: by series as Prometheus stores what a node shows."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from anvil_site.observability.metrics_endpoint import NODE_METRICS
from dataplane.telemetry.metrics import DEFINITIONS
from tests.support.node_process import ROOT
from tests.tidy.test_documents import anchors

HOURS = {"AnvilHealingPaused": 13}
"""After which it must fire; the others after two."""
RULES = ROOT / "deploy/prometheus/alerts.yml"
_SERIES = re.compile(r"(\w+)\{(.*)\}")

FIRING = {
    "AnvilNodeImpaired": ['anvil_cluster_impaired{node="anvil2",peer="",cause="slow"} 1'],
    "AnvilLinkImpaired": ['anvil_cluster_impaired{node="anvil2",peer="anvil3",cause="blocked"} 1'],
    "AnvilClockSkew": ["anvil_clock_offset_seconds{} -6"],
    "AnvilResourceLow": ['anvil_resource_low{resource="processes"} 1'],
    "AnvilStoreLost": ['anvil_store_lost{store="3",node="anvil1",path="/data/d3",reason="missing"} 1'],
    "AnvilStoreSlow": ['anvil_store_slow{store="3",path="/data/d3"} 1'],
    "AnvilStoreErrors": ['anvil_store_errors_total{store="3",kind="io"} 0+1'],
    "AnvilDatabaseMirrorsMissing": ['anvil_database_mirrors{state="current"} 1', "anvil_database_mirrors_wanted{} 2"],
    "AnvilDatabaseProblem": ["anvil_database_problems{} 1"],
    "AnvilDatabaseNoPrimary": ["anvil_cluster_database_has_primary{} 0"],
    "AnvilDatabaseNoFailover": ["anvil_cluster_database_tolerated_failures{} 0"],
    "AnvilDatabaseStandbyLags": ['anvil_cluster_database_lag_bytes{member="anvil2"} 70000000'],
    "AnvilClusterDatabaseProblem": ["anvil_cluster_database_problems{} 1"],
    "AnvilClusterCertificateExpires": [
        'anvil_cluster_certificate_expiry_timestamp_seconds{certificate="node"} 1000000'
    ],
    "AnvilTierUnavailable": ['anvil_tier_up{tier="COLD"} 0'],
    "AnvilTierDataMissing": ['anvil_tier_missing_blobs{tier="COLD"} 1'],
    "AnvilPackingBehind": ["anvil_pack_backlog_ratio{} 0.9"],
    "AnvilMetadataSnapshotLate": ["anvil_metadata_snapshot_age_seconds{} 7201"],
    "AnvilTaskDead": ['anvil_task_queue_length{kind="RepairBlob",state="dead"} 1'],
    "AnvilTasksLate": ['anvil_task_oldest_seconds{kind="RepairBlob"} 4000'],
    "AnvilTasksFail": ['anvil_task_runs_total{kind="RepairBlob",outcome="failed"} 0+2'],
    "AnvilJobNotDone": ['anvil_job_last_done_timestamp_seconds{exported_job="journal"} -20000'],
    "AnvilBackupFailed": ['anvil_backup_schedules{state="failed"} 1'],
    "AnvilRegionSilent": ['anvil_region_last_seen_timestamp_seconds{region="us"} 1'],
    "AnvilRegionCutOff": ['anvil_global_copy_timestamp_seconds{region="us"} 1'],
    "AnvilStandbyBehind": ['anvil_standby_delay_seconds{region="us"} 301'],
    "AnvilLeasesLost": ["anvil_leases_lost_total{} 0+9"],
    "AnvilDatabaseWraparound": ['anvil_database_unfrozen_age{kind="multixact"} 1000000001'],
    "AnvilDatabaseDamaged": ["anvil_database_checksum_failures{} 1"],
    "AnvilJournalHeld": ["anvil_journal_held_seconds{} 301"],
    "AnvilJournalUnread": ["anvil_journal_drops_deferred_total{} 0+1"],
    "AnvilScrubFoundDamage": ['anvil_scrub_damaged_shards{store="3"} 1'],
    "AnvilScrubLate": ['anvil_scrub_last_end_timestamp_seconds{store="3"} -5000000'],
    "AnvilShardsLost": ['anvil_sweep_lost_shards{store="3",state="missing"} 1'],
    "AnvilShardsStuck": ['anvil_repair_leaving_shards{store="3",state="stuck"} 1'],
    "AnvilTooFewShards": ['anvil_degraded_objects{redundancy="unreadable"} 1'],
    "AnvilNoRedundancyLeft": ['anvil_degraded_objects{redundancy="none"} 1'],
    "AnvilDegraded": ['anvil_degraded_objects{redundancy="some"} 1'],
    "AnvilStoreFull": [
        'anvil_store_free_bytes{store="3"} 1',
        'anvil_store_capacity_bytes{store="3"} 100',
        'anvil_store_up{store="3"} 1',
    ],
    "AnvilCertificateExpires": ["anvil_tls_certificate_expiry_timestamp_seconds{} 1000000"],
    "AnvilCertificateNotReloaded": ["anvil_tls_reload_failed{} 1"],
    "AnvilVaultUnwrapsFail": ['anvil_vault_unwraps_total{outcome="failed"} 0+1'],
    "AnvilHealingPaused": ["anvil_healing_paused{} 1"],
    "AnvilOrphansHeld": ['anvil_orphan_files{store="3",kind="held"} 1'],
}
SILENT = {
    "AnvilNodeImpaired": ['anvil_cluster_impaired{node="anvil2",peer="",cause="distant"} 1'],
    "AnvilClockSkew": ["anvil_clock_offset_seconds{} 4"],
    "AnvilResourceLow": ['anvil_resource_low{resource="processes"} 0'],
    "AnvilDatabaseNoPrimary": ["anvil_cluster_database_has_primary{} 1"],
    "AnvilDatabaseNoFailover": ["anvil_cluster_database_tolerated_failures{} 1"],
    "AnvilRegionSilent": ['anvil_region_last_seen_timestamp_seconds{region="us"} 0+300'],
    "AnvilRegionCutOff": ['anvil_global_copy_timestamp_seconds{region="us"} 0+300'],
    "AnvilDatabaseStandbyLags": ['anvil_cluster_database_lag_bytes{member="anvil2"} 1000000'],
    "AnvilClusterDatabaseProblem": ["anvil_cluster_database_problems{} 0"],
    "AnvilClusterCertificateExpires": [
        'anvil_cluster_certificate_expiry_timestamp_seconds{certificate="node"} 2000000'
    ],
}
"""The series of a healthy cluster, for which these alerts must not fire."""


def rules() -> list[dict[str, Any]]:
    return [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]


def test_runbooks_exist() -> None:
    for rule in rules():
        page, _, anchor = rule["annotations"]["runbook"].partition("#")
        assert anchor in {"", *anchors(Path(page))}, rule["alert"]


def test_series_are_those_of_a_node() -> None:
    """Prometheus has a label `job` of its own, and calls that of a node `exported_job`."""
    known = {
        name: {"exported_job" if label == "job" else label for label in labels}
        for name, _, labels, _ in (*DEFINITIONS, *NODE_METRICS)
    }
    for series in (series for each in FIRING.values() for series in each):
        match = _SERIES.match(series)
        assert match is not None
        assert {label.split("=")[0] for label in match[2].split(",") if label} == known[match[1]], series


@pytest.mark.slow  # It needs promtool, which `make test-slow` installs.
def test_each_alert_can_fire(tmp_path: Path) -> None:
    assert {rule["alert"] for rule in rules()} == FIRING.keys()
    promtool = shutil.which("promtool")
    if promtool is None:
        pytest.skip("promtool is not installed: .ci/system-packages")
    tests = [_test(alert, series) for alert, series in FIRING.items()]
    tests += [_test(alert, series, firing=False) for alert, series in SILENT.items()]
    asked = {"rule_files": [str(RULES)], "evaluation_interval": "10m", "tests": tests}
    (tmp_path / "tests.yaml").write_text(yaml.safe_dump(asked))
    command = [promtool, "test", "rules", str(tmp_path / "tests.yaml")]
    ran = subprocess.run(command, check=False, capture_output=True, text=True)
    assert ran.returncode == 0, ran.stdout + ran.stderr


def _test(alert: str, series: list[str], *, firing: bool = True) -> dict[str, Any]:
    hours = HOURS.get(alert, 2)
    given = []
    for each in series:
        name, _, value = each.rpartition(" ")
        labels = name.replace("{", '{job="anvil",instance="anvil1:50051",').replace(",}", "}")
        given.append({"series": labels, "values": f"{value if '+' in value else f'{value}+0'}x{12 * hours}"})
    expression = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}})'
    fires = {
        "expr": expression,
        "eval_time": f"{hours}h",
        "exp_samples": [{"labels": "{}", "value": 1}] if firing else [],
    }
    return {"interval": "5m", "input_series": given, "promql_expr_test": [fires]}
