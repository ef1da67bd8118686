"""A real Prometheus scrapes the node, loads the alerts of deploy/ and answers what the Grafana dashboard asks."""

from __future__ import annotations

from collections.abc import Iterator
from string import Template

import grpc
import pytest
import yaml

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.support.node_process import ROOT, RunningNode
from tests.support.programs.dashboard import dashboard, queries
from tests.support.programs.prometheus import Prometheus, running_prometheus
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

ALERTS = ROOT / "deploy/prometheus/alerts.yml"
TRAFFIC = {
    "Requests by operation",
    "Requests by status",
    "Latency",
    "Latency by operation, p99",
    "Time to first byte of GetObject",
    "Bytes",
    "Native gRPC calls",
    "Native gRPC latency, p99",
}
"""Panels that show a few calls at once."""


@pytest.fixture(scope="module")
def prometheus(node: RunningNode, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    jobs = [{"job_name": "anvil", "static_configs": [{"targets": [f"127.0.0.1:{node.port}"]}]}]
    with running_prometheus(tmp_path_factory.mktemp("prometheus"), jobs, ALERTS) as found:
        wait_until(lambda: found.values("anvil_build_info"), "Prometheus has scraped the node")
        yield found


def test_alerts_are_evaluated(prometheus: Prometheus) -> None:
    def health() -> dict[str, str]:
        return {
            rule["name"]: rule["health"] for group in prometheus.request("rules")["groups"] for rule in group["rules"]
        }

    named = {rule["alert"] for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]}
    assert health().keys() == named
    wait_until(lambda: "unknown" not in health().values(), "each rule was evaluated")
    assert set(health().values()) == {"ok"}


def test_dashboard_variables_resolve_to_the_node(prometheus: Prometheus, node: RunningNode) -> None:
    """Each is asked with what the ones before it offered."""
    chosen: dict[str, str] = {}
    for variable in dashboard()["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = variable["query"]["query"].removeprefix("label_values(").rstrip(")").rsplit(", ", 1)
            matching = {"match[]": Template(selector).substitute(chosen)}
            (chosen[variable["name"]],) = prometheus.request(f"label/{label}/values", **matching)
    assert chosen == {"job": "anvil", "region": node.region, "instance": f"127.0.0.1:{node.port}"}


def test_every_dashboard_query_is_valid(prometheus: Prometheus) -> None:
    for query in queries():
        prometheus.values(query.sent())


def test_traffic_is_shown(prometheus: Prometheus, s3_node: S3Node) -> None:
    s3 = s3_node.main.s3()
    s3.create_bucket(Bucket="watched")
    asked = {f"{each.panel}: {each.legend}": each.sent(interval="30s") for each in queries() if each.panel in TRAFFIC}

    def silent() -> set[str]:
        """Rates need calls between two scrapes."""
        s3.put_object(Bucket="watched", Key="k", Body=b"x" * 1000)
        s3.get_object(Bucket="watched", Key="k")["Body"].read()
        with grpc.insecure_channel(f"127.0.0.1:{s3_node.process.port}") as channel:
            stub = auth_pb2_grpc.AuthServiceStub(channel)
            request = auth_pb2.GetAccessTokenRequest(
                client_id=s3_node.main.access_key, client_secret=s3_node.main.secret_key
            )
            stub.GetAccessToken(request, timeout=60)
        return {
            name for name, expression in asked.items() if not any(value > 0 for value in prometheus.values(expression))
        }

    wait_until(lambda: not silent(), f"all of these show the calls: {list(asked)}")
