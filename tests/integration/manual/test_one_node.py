"""The pages that need only a running node. They share one, which has seven stores and the embedded database."""

from __future__ import annotations

import http.client
import shutil
import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.support.manual.blocks import inline_command, shell_block
from tests.support.manual.deployment import has_photo, upload_photo
from tests.support.manual.machine import Machine, temporary_machine
from tests.support.metadata import rows
from tests.support.node_process import ROOT, give_database
from tests.support.ports import free_ports
from tests.support.programs.otlp_spans import collector, spans
from tests.support.programs.webhook_receiver import Receiver
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

PRIMARY_STORE = "mnt/ssd1"


@pytest.fixture(scope="module")
def traces() -> Iterator[Receiver]:
    with collector() as receiver:
        yield receiver


@pytest.fixture(scope="module")
def node(traces: Receiver) -> Iterator[Machine]:
    with temporary_machine() as machine:
        give_database(machine.root / PRIMARY_STORE)
        spare_store = {"/mnt/hdd3": "/mnt/hdd3,/mnt/hdd4"}
        machine.configure(shell_block("deploy/one-node.md", "EMBEDDED_DATABASE_MIRRORS=", spare_store))
        with machine.serve(shell_block("operate/monitor.md", "OTEL_EXPORTER", {"4318": traces.port})):
            upload_photo(machine.app(PRIMARY_STORE))
            machine.repeat("anvil cluster status")
            yield machine


@pytest.fixture(scope="module")
def app(node: Machine) -> App:
    return node.app(PRIMARY_STORE)


def test_the_configure_page_commands_work(node: Machine) -> None:
    assert "mnt/hdd3" in node.run(inline_command("deploy/one-node.md", "anvil config"))
    assert sorted(path.parent.name for path in node.root.glob("mnt/*/mirror")) == ["ssd2", "ssd3"]


def test_the_run_page_commands_work(node: Machine) -> None:
    node.run(inline_command("deploy/one-node.md", "anvil healthcheck"))
    assert " pass " in node.run(shell_block("deploy/one-node.md", "anvil smoke"))


def test_the_reverse_proxy_page_commands_work(node: Machine, app: App, machine: Machine) -> None:
    https_port, http_port = free_ports(2)
    site = f"localhost:{https_port}"
    caddyfile = shutil.copytree(ROOT / "deploy/caddy", machine.root / "deploy/caddy") / "Caddyfile"
    caddyfile.write_text(caddyfile.read_text().replace("\n{\n", "\n{\n\tdefault_bind 127.0.0.1\n", 1))
    machine.environment |= {"ANVIL_HTTP_PORT": str(http_port), "ANVIL_CADDY_ADMIN": "off"}
    addresses = {"anvil.example.com": site, "127.0.0.1:50051": node.address}
    with machine.start(shell_block("deploy/tls.md", "caddy run", addresses)) as caddy:
        caddy.wait_for("certificate obtained successfully")
        machine.environment |= {"AWS_ACCESS_KEY_ID": app.access_key, "AWS_SECRET_ACCESS_KEY": app.secret_key}
        [authority] = machine.root.rglob("root.crt")
        assert "photos" in machine.run(f"aws --endpoint-url https://{site} --ca-bundle {authority} s3 ls")


def upload_slowly(node: Machine, app: App) -> None:
    """Upload an object whose body arrives a second after the headers."""
    url = app.s3().generate_presigned_url("put_object", {"Bucket": "photos", "Key": "slow"})

    def body() -> Iterator[bytes]:
        due = time.monotonic() + 1
        wait_until(lambda: time.monotonic() > due, "the request counts as slow")
        yield b"x"

    with closing(http.client.HTTPConnection(node.address)) as connection:
        connection.request("PUT", url.removeprefix(node.url), body(), {"Content-Length": "1"})
        assert connection.getresponse().status == 200


def test_the_monitor_page_commands_work(node: Machine, app: App, traces: Receiver) -> None:
    node.run(
        inline_command("operate/monitor.md", "anvil admin statistics show --bucket photos --span month --format json")
    )
    trace_errors, trace_slow = shell_block("operate/monitor.md", "anvil trace").splitlines()
    with node.start(trace_errors) as errors, node.start(trace_slow) as slow:
        errors.wait_for("Watching requests")
        slow.wait_for("Watching requests")

        def both_traced() -> bool:
            app.raw("GET", "/photos/missing")
            upload_slowly(node, app)
            return "NoSuchKey" in errors.output and "/photos/slow" in slow.output

        wait_until(both_traced, "both commands show their request")
        assert "/photos/slow" not in errors.output
    assert (errors.process.returncode, slow.process.returncode) == (0, 0)
    node.run(inline_command("operate/monitor.md", "anvil admin logs list --level warning"))
    wait_until(lambda: any("PutObject" in span.name for span in spans(traces)), "the collector has the upload's span")


def test_the_quotas_page_commands_work(node: Machine) -> None:
    node.run("anvil admin tenants create --name acme")
    bucket, tenant, removed = node.run_lines(shell_block("operate/monitor.md", "set-quota"))
    assert str(10 << 30) in bucket
    assert str(1 << 40) in tenant
    assert str(1 << 40) not in removed
    _, rates = node.run_lines(shell_block("operate/monitor.md", "set-rates"))
    assert {"500", "2000", "100", str(100 << 20), str(200 << 20)} <= set(rates.split())


def test_the_repair_page_commands_work(node: Machine) -> None:
    status = inline_command("operate/drives.md", "anvil repair status")
    verify = shell_block("operate/drives.md", "anvil verify")
    for shard in node.root.glob("mnt/hdd[12]/shards/*/*/*"):
        shard.unlink(missing_ok=True)
    node.run(inline_command("operate/drives.md", "anvil repair run --wait"))
    for output in node.run_lines(verify):
        assert "4+2" in output
    pause, resume = shell_block("operate/drives.md", "repair pause").splitlines()
    node.run(pause)
    assert "replacing the switch" in node.run(status)
    node.run(resume)
    assert "replacing the switch" not in node.run(status)


def test_the_troubleshoot_page_commands_work(node: Machine) -> None:
    create_user = inline_command("operate/troubleshoot.md", "anvil admin users create --username ops --role SuperAdmin")
    assert "password" in node.run(create_user)
    reset = inline_command("operate/troubleshoot.md", "anvil admin users reset-password --username admin")
    assert "password" in node.run(reset.replace("--username admin", "--username ops"))
    node.run(inline_command("operate/troubleshoot.md", "anvil debug bundle"))
    database = f"postgresql://anvil@/anvil_regional?host={node.root / PRIMARY_STORE}/postgres/run"
    insert = """
        INSERT INTO task (kind, payload, dead, last_error)
        SELECT 'RepairBlob', jsonb_build_object('blob_id', gen_random_uuid()), true, 'example failure'
        FROM generate_series(1, 2) RETURNING id
        """
    (task_id,), _ = rows(database, insert)
    listed, shown, _, requeued = node.run_lines(shell_block("operate/troubleshoot.md", "requeue", {"812": task_id}))
    assert listed.count("RepairBlob") == 2
    assert "example failure" in shown
    assert "requeued 1" in requeued
    assert not rows(database, "SELECT id FROM task WHERE dead")


def test_the_drives_page_commands_work(node: Machine, app: App) -> None:
    """Remove the store last, because the page uses the same store to show weights."""
    assert "0.5" in node.run(shell_block("operate/drives.md", "stores reweight"))
    read_only = shell_block("operate/drives.md", "set-read-only")
    assert "read_only yes" in node.run(read_only)
    assert "read_only no" in node.run(read_only.replace("--on", "--off"))
    assert "leaving" in node.run(shell_block("operate/drives.md", "stores remove"))
    node.repeat(inline_command("operate/drives.md", "anvil admin stores list"), until=r"(?m)^3 .* removed ")
    node.run(inline_command("operate/drives.md", "anvil verify"))
    assert has_photo(node, app)
