"""A node whose server key and one named key are in a real Vault, which is sealed, stopped and frozen."""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
import signal
import statistics
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from anvil_durability.node_state.secret_shares import combine_shares, read_shares
from anvil_site.configuration.option_sources import load_options
from dataplane.crypto.vault_rejections import REJECTION_FILE
from tests.integration.node.conftest import Node
from tests.support import snapshots
from tests.support.bucket_logs import let_logs_in, log_into
from tests.support.postgres import Databases
from tests.support.programs.vault_server import VaultServer
from tests.support.requests import replication
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

BODY = os.urandom(100_000)
KMS = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "alias/payroll"}
SERVER_KEY = "ANVIL_SECRET_ENCRYPTION_KEY"
KEY_FILE = "secrets/secret_encryption_key"
TIMEOUT_SECONDS = 4


@dataclass(frozen=True)
class Site:
    node: Node
    app: App
    stores: list[Path]
    transit_key: str
    """The transit key of the named key `payroll`."""

    def status(self, key: str) -> int:
        reply = self.app.raw("GET", f"/data/{key}")
        assert reply.body == BODY if reply.status == 200 else b"kept in Vault" in reply.body, reply.body
        return reply.status

    def wait_for(self, status: int) -> None:
        wait_until(lambda: self.status("secret") == status, f"a read returns {status}", pause_seconds=0.1)


@contextmanager
def started(stores: Sequence[Path], environ: Mapping[str, str], *, wait: bool = True, **more: Any) -> Iterator[Node]:
    node = Node(stores[0], {**environ, "STORAGE_PATH": ",".join(map(str, stores)), "WORKERS": "1"}, **more)
    try:
        if wait:
            node.wait_ready()
        yield node
    finally:
        node.stop()


def app_at(node: Node, credentials: Mapping[str, str]) -> App:
    return App(
        node.description["api_url"], "us-east-1", credentials["AWS_ACCESS_KEY_ID"], credentials["AWS_SECRET_ACCESS_KEY"]
    )


def fill(node: Node, app: App, transit_key: str) -> None:
    node.command("keys_create", "--name", "payroll", "--vault-key", transit_key)
    s3 = app.s3()
    s3.create_bucket(Bucket="data")
    s3.put_object(Bucket="data", Key="plain", Body=BODY)
    s3.put_object(Bucket="data", Key="secret", Body=BODY, **KMS)


def wrap(node: Node, *flags: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in node.command("admin", "server-key", "wrap", *flags).stdout.splitlines())


def embedded_url(store: Path, database: str) -> str:
    socket_dir = running_socket_dir(store / "postgres")
    assert socket_dir is not None
    return socket_url(socket_dir, database)


def files_with(folder: Path, keys: Sequence[bytes]) -> list[Path]:
    forms = [form for key in keys for form in (key, key.hex().encode(), base64.b64encode(key))]

    def has_key(file: Path) -> bool:
        try:
            content = file.read_bytes()
        except FileNotFoundError:
            return False
        return any(form in content for form in forms)

    files = (Path(parent, name) for parent, _, names in os.walk(folder) for name in names)
    return [file for file in files if file.is_file() and has_key(file)]


def keys_in_shares(node: Node, stores: Sequence[Path]) -> set[str]:
    """Return the key file of every set of secret shares that the stores can decrypt."""
    found = [read_shares(store) for store in stores]
    sets = ([{name: shares[name]} for shares in found if name in shares] for name in set().union(*found))
    files = (combine_shares(shares, node.description["node_id"]) for shares in sets)
    return {each[KEY_FILE].decode().strip() for each in files if each}


@pytest.fixture(scope="module")
def site(vault: VaultServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Yield a node that generated its server key, had it wrapped, and was restarted while Vault was sealed."""
    folder, transit_key = tmp_path_factory.mktemp("site"), vault.new_key()
    stores = [folder / f"d{number}" for number in (1, 2, 3)]
    environ = vault.options(VAULT_KEY_CACHE_SECONDS="2", VAULT_TIMEOUT_SECONDS=str(TIMEOUT_SECONDS))
    environ |= {"LIFECYCLE_DAY_SECONDS": "1", "ACCESS_LOG_ROLL_SECONDS": "1", "SCRUB_INTERVAL_SECONDS": "20"}
    with started(stores, environ) as node:
        fill(node, app_at(node, node.credentials), transit_key)
        environ |= wrap(node, "--vault-key", vault.new_key())
    shutil.copytree(stores[0] / "secrets", stores[1] / "set-aside" / "former-primary" / "secrets")
    with vault.sealed():
        node = Node(stores[0], node.environ | environ)
        try:
            wait_until(lambda: "is sealed" in node.log_text(), "the node says why it waits")
        except BaseException:
            node.kill()
            raise
    try:
        node.wait_ready()
        yield Site(node, app_at(node, node.credentials), stores, transit_key)
    finally:
        node.stop()


def test_no_plaintext_key_remains_and_backups_name_vault(site: Site, vault: VaultServer) -> None:
    assert (site.status("plain"), site.status("secret")) == (200, 200)
    node, folder = site.node, site.stores[0].parent
    node.command("backup_create", str(folder / "backup"))
    with psycopg.connect(embedded_url(site.stores[0], GLOBAL_DATABASE)) as control:
        query = "SELECT key_id, sealed_key FROM control_encryptionkeyversion WHERE number = 1"
        [(key_id, sealed)] = control.execute(query).fetchall()
    [named_key] = vault.client().unwrap(site.transit_key, [(sealed.decode(), f"encryption key:{key_id}/1")])
    server_key = load_options(node.environ).secret_keys[1]["primary"]
    assert files_with(folder, [server_key, named_key]) == []
    assert keys_in_shares(node, site.stores) == {node.environ[SERVER_KEY]}
    with vault.sealed():
        verified = node.command("backup_verify", str(folder / "backup"), "--without-key", "--format", "json")
    assert set(json.loads(verified.stdout)["vault_keys"]) == {site.transit_key, node.environ["VAULT_TRANSIT_KEY"]}
    assert "depends on Vault" in verified.stderr


def test_the_failure_counter_exists_before_the_first_failure(site: Site) -> None:
    """Prometheus sees no increase in a series that first appears with a positive value."""
    assert b'anvil_vault_unwraps_total{outcome="failed"}' in site.node.get("/metrics")[1]


def test_workers_coordinate_their_sign_ins(site: Site) -> None:
    site.wait_for(200)
    assert Path(site.node.description["socket_dir"], REJECTION_FILE).exists()


def test_vault_is_not_called_for_each_object(site: Site) -> None:
    def calls() -> int:
        [count] = re.findall(rb'anvil_vault_unwraps_total{outcome="done"} (\d+)', site.node.get("/metrics")[1])
        return int(count)

    site.wait_for(200)
    start, before = time.monotonic(), calls()
    assert {site.status("secret") for _ in range(50)} == {200}
    assert calls() - before <= time.monotonic() - start + 2


@pytest.mark.parametrize("outage", ["sealed", "frozen", "stopped"])
def test_an_outage_under_load_affects_only_objects_under_the_key(site: Site, vault: VaultServer, outage: str) -> None:
    done, s3 = threading.Event(), site.app.s3()
    successes: list[float] = []

    def read() -> None:
        while not done.wait(0.1):
            start = time.monotonic()
            if site.status("secret") == 200:
                successes.append(start)

    site.wait_for(200)
    with ThreadPoolExecutor(12) as pool:
        readers = [pool.submit(read) for _ in range(12)]
        try:
            wait_until(lambda: successes, "the readers run")
            with getattr(vault, outage)():
                began, seconds = time.monotonic(), []
                failing = threading.Thread(target=site.wait_for, args=(503,))
                failing.start()
                while failing.is_alive() or len(seconds) < 10:
                    start = time.monotonic()
                    assert site.status("plain") == 200
                    assert site.app.raw("HEAD", f"/uncached-{outage}-{len(seconds)}").status == 404
                    seconds.append(time.monotonic() - start)
                    done.wait(0.05)
                assert statistics.median(seconds) < 1
                assert max(seconds) < TIMEOUT_SECONDS - 1
                assert max(successes) < began + 2 + 2
                assert refusal(s3.put_object, Bucket="data", Key="new", Body=b"x", **KMS) == (503, "ServiceUnavailable")
                s3.put_object(Bucket="data", Key="other", Body=BODY)
                print(f"{outage}: median {statistics.median(seconds):.3f} s, maximum {max(seconds):.3f} s")
            site.wait_for(200)
        finally:
            done.set()
        for reader in readers:
            reader.result()


def test_workers_restart_and_commands_give_clear_errors_while_sealed(site: Site, vault: VaultServer) -> None:
    node = site.node
    with vault.sealed():
        worker = node.children()["anvil-worker-1"]
        os.kill(worker, signal.SIGKILL)
        wait_until(lambda: node.children().get("anvil-worker-1", worker) != worker, "the worker has restarted")
        assert (site.status("plain"), site.status("secret")) == (200, 503)
        assert "Vault" not in node.command("cluster_status", check=False).stderr
        node.command("keys_disable", "--name", "payroll")
        wait_until(lambda: site.app.raw("GET", "/data/secret").code == "KMS.DisabledException", "it is disabled")
        node.command("keys_enable", "--name", "payroll")
        for command in (["verify"], ["backup_create", str(site.stores[0].parent / "unfinished")]):
            refused = node.command(*command, check=False)
            assert (refused.returncode, "is sealed" in refused.stderr) == (1, True), refused.stderr
            assert "Traceback" not in refused.stderr
    site.wait_for(200)


def test_background_work_continues_or_waits_while_sealed(site: Site, vault: VaultServer) -> None:
    s3 = site.app.s3()
    for bucket in ("source", "replicas", "expiring", "logs"):
        s3.create_bucket(Bucket=bucket)
    let_logs_in(s3, "logs")
    log_into(site.app, "source", "logs")
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "alias/payroll"}}
    for bucket in ("replicas", "logs"):
        s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [default]})
    for bucket in ("source", "replicas"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    replication.replicate(s3, "source", replication.rule("replicas"))
    site.wait_for(200)
    s3.put_object(Bucket="expiring", Key="old", Body=b"x", **KMS)
    before = snapshots.object_files(site.stores)
    s3.put_object(Bucket="data", Key="damaged", Body=BODY, **KMS)
    shard = min(snapshots.object_files(site.stores) - before)
    intact = shard.read_bytes()
    with vault.sealed():
        site.wait_for(503)
        snapshots.flip_byte(shard, 1000)
        s3.put_object(Bucket="source", Key="report", Body=BODY)
        expire = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
        s3.put_bucket_lifecycle_configuration(Bucket="expiring", LifecycleConfiguration={"Rules": [expire]})
        for condition, what in (
            (lambda: not s3.list_objects_v2(Bucket="expiring")["KeyCount"], "the object has expired"),
            (lambda: shard.exists() and shard.read_bytes() == intact, "the shard is repaired"),
            (lambda: "Access logs wait" in site.node.log.read_text(), "the access logs wait"),
        ):
            wait_until(condition, what, pause_seconds=0.5)
        assert replication.status(s3, "source", "report") == "PENDING"
    replication.wait_for(s3, "source", "COMPLETED", "report")
    site.wait_for(200)
    replica = s3.get_object(Bucket="replicas", Key="report")
    assert (replica["ServerSideEncryption"], replica["Body"].read()) == ("aws:kms", BODY)


def test_a_backup_is_restored_after_all_keys_were_rotated(site: Site, vault: VaultServer, tmp_path: Path) -> None:
    node = site.node
    for name in (site.transit_key, node.environ["VAULT_TRANSIT_KEY"]):
        vault.call(f"transit/keys/{name}/rotate")
    node.command("keys_rotate", "--name", "payroll")
    node.command("keys_rewrap", "--name", "payroll")
    vault.call(f"transit/keys/{site.transit_key}/config", min_decryption_version=2)
    site.wait_for(200)
    assert "from version 2 on" in node.command("backup_create", str(tmp_path / "backup")).stderr
    rotated = wrap(node, "--generate", "next")
    with started([tmp_path / "d1"], node.environ | rotated) as restored:
        assert (restored.storage / KEY_FILE).read_text().strip() == rotated[SERVER_KEY]
        assert "cannot be read" not in restored.command("backup_restore", str(tmp_path / "backup")).stderr
        app = app_at(restored, node.credentials)
        assert [app.raw("GET", f"/data/{key}").body for key in ("plain", "secret")] == [BODY, BODY]
        vault.call(f"transit/keys/{site.transit_key}/rotate")
        vault.call(f"transit/keys/{site.transit_key}/config", min_decryption_version=3)
        done = restored.command("backup_restore", str(tmp_path / "backup"), "--bucket", "data", check=False)
        vault.call(f"transit/keys/{site.transit_key}/config", min_decryption_version=2)
        assert (done.returncode, "cannot be read yet" in done.stderr) == (1, True), done.stderr
    [record] = (tmp_path / "backup").glob("backups/*/vault.json")
    snapshots.flip_byte(record, 10)
    assert node.command("backup_verify", str(tmp_path / "backup"), check=False).returncode == 1


def test_a_key_moves_while_a_store_is_absent_and_the_database_is_recovered(vault: VaultServer, tmp_path: Path) -> None:
    stores = [tmp_path / f"d{number}" for number in (1, 2, 3)]
    environ = vault.options(VAULT_TRANSIT_KEY=vault.new_key(), EMBEDDED_DATABASE_MIRRORS="off")
    environ |= {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "2", "METADATA_SNAPSHOT_TIME_PERCENT": "20"}
    with started(stores, environ) as node:
        credentials, unwrapped_environ = node.credentials, node.environ
        fill(node, app_at(node, credentials), vault.new_key())
        wrapped = wrap(node)
        snapshots.wait_for_snapshot(
            Databases(*(embedded_url(stores[0], name) for name in (GLOBAL_DATABASE, REGIONAL_DATABASE)))
        )
    environ["METADATA_SNAPSHOT_INTERVAL_SECONDS"] = "3600"
    key = bytes.fromhex((stores[0] / KEY_FILE).read_text())
    with started(stores, environ | wrapped | {"VAULT_TRANSIT_KEY": vault.new_key()}, wait=False) as node:
        assert "authentication failed" in snapshots.refused_start(node)
    assert files_with(tmp_path, [key]) == [stores[0] / KEY_FILE]

    unrelated = stores[1] / "set-aside" / "other" / KEY_FILE
    unrelated.parent.mkdir(parents=True)
    unrelated.write_text("ab" * 32)
    absent = stores[2].rename(tmp_path / "absent")
    stores[2].touch()
    with started(stores, environ | wrapped) as node:
        assert keys_in_shares(node, [*stores[:2], absent]) == {wrapped[SERVER_KEY]}
        assert "may still hold the server key" in node.log.read_text()
    assert unrelated.read_text() == "ab" * 32
    stores[2].unlink()
    absent.rename(stores[2])

    shutil.rmtree(stores[0] / "postgres")
    (stores[0] / KEY_FILE).unlink()
    with vault.sealed():
        assert "is sealed" in snapshots.recover(unwrapped_environ, status=1)[1]
    assert not (stores[0] / "postgres").exists()
    snapshots.recover(unwrapped_environ, status=0)  # The ciphertext comes from the secret shares.
    with started(stores, environ) as node:
        assert [app_at(node, credentials).raw("GET", f"/data/{key}").body for key in ("plain", "secret")] == [BODY] * 2
    assert files_with(tmp_path, [key]) == []


def test_the_primary_store_fails_over_while_sealed(vault: VaultServer, tmp_path: Path) -> None:
    stores, name = [tmp_path / f"d{number}" for number in (1, 2, 3)], vault.new_key()
    [ciphertext] = vault.client().wrap(name, [(os.urandom(32), "")])
    environ = vault.options(VAULT_TRANSIT_KEY=name, ANVIL_SECRET_ENCRYPTION_KEY=ciphertext)
    with vault.sealed(), started(stores, environ, wait=False) as node:
        wait_until(lambda: "Waiting for Vault" in node.log_text(), "the node waits")
        assert node.stop() == 0
    with started(stores, environ) as node:
        app = app_at(node, node.credentials)
        app.raw("PUT", "/data")
        app.raw("PUT", "/data/plain", body=BODY)
        with vault.sealed():
            stores[0].rename(tmp_path / "lost")
            wait_until(lambda: "was rebuilt from a mirror" in node.log.read_text(), "another store takes over")
            node.wait_ready()
            assert app.raw("GET", "/data/plain").body == BODY
