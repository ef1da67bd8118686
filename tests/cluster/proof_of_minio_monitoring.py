"""A real Prometheus scrapes a cluster with the job that `mc` generates, and MinIO's alerts fire when parts fail.

If `MINIO_DASHBOARD` names a copy of MinIO's Grafana dashboard, this also prints which of its panels have data.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from string import Template

import pytest
import yaml

from tests.support.cluster.cluster import TENANT, Cluster, empty_cluster
from tests.support.programs.mc_admin import McAdmin
from tests.support.programs.prometheus import Prometheus, running_prometheus
from tests.support.waiting import wait_until

RULES = {
    "DriveOffline": "minio_cluster_drive_offline_total > 0",
    "NodeOffline": "minio_cluster_nodes_offline_total > 0",
    "QuorumLost": "minio_cluster_health_erasure_set_status < 1",
}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with empty_cluster(tmp_path, options={"OPERATOR_TENANT": TENANT}, migrated=True) as found:
        for number in range(3):
            member = found.add()
            member.options["STORAGE_PATH"] = f"{member.directory},{member.directory.with_name('d2')}"
            if number:
                member.options["BOOTSTRAP_ADDRS"] = found.members[0].cluster_address
            member.start(*([] if number else ["--init-cluster"]))
        for member in found.members:
            member.wait_ready()
        found.make_first_app()
        yield found


def print_panels(prometheus: Prometheus) -> None:
    if path := os.environ.get("MINIO_DASHBOARD"):
        for panel in json.loads(Path(path).read_text())["panels"]:
            queries = [
                Template(each["expr"]).substitute(scrape_jobs=".+", __rate_interval="1m") for each in panel["targets"]
            ]
            print(f"{sum(bool(prometheus.values(query)) for query in queries)}/{len(queries)} {panel['title']}")


def test_alerts_fire_when_a_drive_and_nodes_fail(cluster: Cluster, tmp_path: Path) -> None:
    first, second, third = cluster.members
    mc, rules = McAdmin(first.app, tmp_path), tmp_path / "rules.yml"
    assert "6 drives online" in mc.run("info", "s")
    group = {"name": "minio", "rules": [{"alert": name, "expr": expression} for name, expression in RULES.items()]}
    rules.write_text(yaml.safe_dump({"groups": [group]}))
    jobs = yaml.safe_load(mc.run("prometheus", "generate", "s"))["scrape_configs"]
    with running_prometheus(tmp_path, jobs, rules) as prometheus:

        def until_firing(*names: str) -> None:
            wait_until(
                lambda: {each["labels"]["alertname"] for each in prometheus.request("alerts")["alerts"]} == set(names),
                f"exactly {names} fire",
            )

        measured = first.node.command("speedtest", "--seconds", "0.5").stdout
        print(measured)
        assert measured.count(" send ") == 6
        first.app.s3().create_bucket(Bucket="data")
        for member in cluster.members:
            member.app.s3().put_object(Bucket="data", Key=member.url, Body=os.urandom(1 << 20))
        wait_until(lambda: len(prometheus.values('minio_s3_requests_total{api="putobject"}')) == 3, "all nodes count")
        until_firing()
        print_panels(prometheus)

        with mc.follow("logs", "s") as log:
            second.directory.with_name("d2").rename(tmp_path / "unplugged")
            until_firing("DriveOffline")
            wait_until(lambda: "Error: Store lost" in log(), "the other node's log arrives")
        assert "5 drives online, 1 drive offline" in mc.run("info", "s")
        assert "1 offline disk(s)" in mc.run("heal", "s")

        second.kill()
        until_firing("DriveOffline", "NodeOffline")
        print(info := mc.run("info", "s"))
        assert "1 node offline, 4 drives online, 2 drives offline" in info
        assert first.node.command("speedtest", "--only", "drive", "--seconds", "0.1", check=False).returncode == 1

        third.kill()
        until_firing(*RULES)
