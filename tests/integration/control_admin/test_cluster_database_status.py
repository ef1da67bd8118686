"""The cluster's database in the console, the REST API, the metrics and `anvil cluster status`."""

from __future__ import annotations

import io
import json
import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from django.core.management import CommandError, call_command
from django.test import Client
from django.urls import reverse
from django.utils.html import strip_tags
from prometheus_client import CollectorRegistry
from rest_framework.test import APIClient

from anvil_durability.cluster.database.status import ClusterDatabaseStatus, DatabaseMemberStatus, status_path
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster.database_report import read_cluster_database
from anvil_site.observability.metrics_endpoint import NodeCollector
from control import deployment
from control.models import AdminUser

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

EXPIRY = datetime(2090, 3, 4, 12, tzinfo=UTC)
PRIMARY = DatabaseMemberStatus("anvil1", "10.0.0.1", "primary")
STANDBY = DatabaseMemberStatus("anvil2", "10.0.0.2", "standby", is_synchronous=True, lag_bytes=2048)
UNREACHABLE = DatabaseMemberStatus("anvil3", "10.0.0.3", "unreachable")
TWO_NODES = ClusterDatabaseStatus("anvil1", (PRIMARY, STANDBY), not_survived=("Losing <anvil1> stops the cluster.",))
DEGRADED = replace(TWO_NODES, members=(PRIMARY, STANDBY, UNREACHABLE), problems=("anvil3 does not respond.",))


def write_certificate(path: Path, expiry: datetime) -> None:
    key, name = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string("CN=anvil1")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, expiry - timedelta(days=90), expiry)
    path.write_bytes(builder.sign(key, None).public_bytes(Encoding.PEM))


@pytest.fixture
def layout(installed: object, client: Client, tmp_path: Path) -> StorageLayout:
    store = StorageLayout(tmp_path)
    files = ClusterFiles(store)
    store.run.mkdir()
    files.directory.mkdir()
    write_certificate(files.certificate, EXPIRY)
    write_certificate(files.ca_certificate, EXPIRY + timedelta(days=1))
    TWO_NODES.write(store)
    deployment.install(replace(deployment.get_deployment(), cluster_database=lambda: read_cluster_database(store)))
    return store


def rest_status() -> Any:
    rest = APIClient()
    rest.force_authenticate(AdminUser.objects.get())
    return rest.get("/api/v1/cluster/").json()


def test_the_console_shows_roles_lag_and_problems(layout: StorageLayout, client: Client) -> None:
    DEGRADED.write(layout)
    for page in ("index", "control_cluster"):
        text = " ".join(strip_tags(client.get(reverse(f"admin:{page}")).content.decode()).split())
        assert "primary anvil1 10.0.0.1 standby anvil2 10.0.0.2 synchronous, lag 2.0 KiB unreachable anvil3" in text
        assert "anvil3 does not respond." in text and "Losing &lt;anvil1&gt; stops" in text
        assert "The node certificate is valid until 2090-03-04." in text


def test_faults_are_problems_but_a_small_cluster_is_not(layout: StorageLayout) -> None:
    status = rest_status()
    database = status["cluster_database"]
    assert status["well"] and database["not_survived"] == list(TWO_NODES.not_survived)
    assert [(each["role"], each["lag_bytes"]) for each in database["members"]] == [("primary", None), ("standby", 2048)]
    DEGRADED.write(layout)
    assert rest_status()["troubles"] == ["anvil3 does not respond."]


def test_a_missing_status_is_a_problem_only_for_a_member(layout: StorageLayout) -> None:
    status_path(layout).unlink()
    assert rest_status()["cluster_database"] is None
    ClusterFiles(layout).record.touch()
    assert "has not reported" in rest_status()["troubles"][0]


def test_expiring_and_damaged_certificates_are_problems(layout: StorageLayout) -> None:
    write_certificate(ClusterFiles(layout).certificate, datetime.now(UTC) + timedelta(days=3))
    ClusterFiles(layout).ca_certificate.write_text("garbage")
    expiring, damaged = rest_status()["troubles"]
    assert "node.crt expires on" in expiring and "ca.crt is missing or damaged" in damaged


def test_metrics_follow_the_loss_of_the_primary(layout: StorageLayout) -> None:
    registry = CollectorRegistry()
    registry.register(
        NodeCollector(
            region="mars",
            supervisor_pid=os.getpid(),
            directory=layout.run,
            members=dict,
            database=lambda: None,
            cluster_database=lambda: read_cluster_database(layout),
        )
    )

    def value(name: str, **labels: str) -> float | None:
        return registry.get_sample_value(f"anvil_cluster_{name}", labels)

    assert value("database_member", member="anvil1", role="primary") == value("database_has_primary") == 1
    assert (value("database_lag_bytes", member="anvil2"), value("database_synchronous_standbys")) == (2048, 1)
    assert value("certificate_expiry_timestamp_seconds", certificate="node") == EXPIRY.timestamp()
    ClusterDatabaseStatus(None, (UNREACHABLE,)).write(layout)
    assert (value("database_has_primary"), value("database_problems")) == (0, 1)
    assert value("database_lag_bytes", member="anvil2") is None


def test_the_command_reports_while_the_node_waits_for_a_primary(
    layout: StorageLayout, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("STORAGE_PATH", str(layout.root))
    ClusterDatabaseStatus(None, (STANDBY, UNREACHABLE)).write(layout)
    outputs = {"table": io.StringIO(), "json": io.StringIO()}
    for name, output in outputs.items():
        with pytest.raises(CommandError):
            call_command("cluster_status", format=name, stdout=output)
    text, status = " ".join(outputs["table"].getvalue().split()), json.loads(outputs["json"].getvalue())
    assert "anvil2 10.0.0.2 standby synchronous 2.0 KiB anvil3 10.0.0.3 unreachable" in text
    assert "reaches no database primary" in text
    assert (status["well"], status["cluster_database"]["primary"]) == (False, None)
