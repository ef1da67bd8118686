"""A full cluster is backed up through a failing tier, destroyed and restored: `make proof NAME=restore`."""

from __future__ import annotations

import json
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from botocore.config import Config
from botocore.session import Session

from tests.support import remote_tiers
from tests.support.cluster.production import ProductionCluster, production_cluster
from tests.support.crashes.crash_load import content
from tests.support.iceberg import Catalog
from tests.support.node_process import READY_SECONDS
from tests.support.programs.clients import Clients
from tests.support.programs.faulty_proxy import faulty_proxy
from tests.support.programs.other_stores import minio_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(2400)

KEY, KEY_ID, PREVIOUS = (f"ANVIL_SECRET_ENCRYPTION_{name}" for name in ("KEY", "KEY_ID", "PREVIOUS_KEYS"))
BUCKETS = ("local", "tiered", "lake")
TIERED_LARGE = 40


def s3_of(cluster: ProductionCluster) -> Any:
    app = cluster.app(cluster.machines[1])
    keys = {"aws_access_key_id": app.access_key, "aws_secret_access_key": app.secret_key}
    config = Config(s3={"addressing_style": "path"}, retries={"max_attempts": 0})
    return Session().create_client(
        "s3", app.region, endpoint_url=app.url, verify=str(cluster.authority.file), config=config, **keys
    )


def table_clients(cluster: ProductionCluster, directory: Path) -> Clients:
    app = cluster.app(cluster.machines[1])
    variables = {
        "AWS_ENDPOINT_URL": app.url,
        "AWS_ACCESS_KEY_ID": app.access_key,
        "AWS_SECRET_ACCESS_KEY": app.secret_key,
        **dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE"), cluster.authority.file),
    }
    (directory / "clients.env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
    return Clients(directory / "clients.env", directory)


def write_objects(cluster: ProductionCluster, prefix: str) -> None:
    s3 = s3_of(cluster)
    for bucket, attributes in (("local", {}), ("tiered", {"StorageClass": "COLD"})):
        remote_tiers.fill(s3, bucket, **attributes)
        for number in range(TIERED_LARGE // 2):
            for key, body in (
                (f"{prefix}/{number}.bin", content(f"{prefix} {number}", 1_100_000)),
                (f"{prefix}/{number}.small", content(f"{prefix} {number}", 3000 * (number + 1))),
                (f"{prefix}/{number}.log", b"%d walruses\n" % number * 2000 * (number + 1)),
            ):
                s3.put_object(Bucket=bucket, Key=key, Body=body, **attributes)


def append_rows(cluster: ProductionCluster, directory: Path) -> None:
    journal, stop_file = directory / "journal", directory / "stop"
    journal.write_text("")
    stop_file.unlink(missing_ok=True)
    arguments = ("write", "lake", journal, stop_file, cluster.app(cluster.machines[1]).url)
    with ThreadPoolExecutor(1) as background:
        writer = background.submit(table_clients(cluster, directory).program, "iceberg_program", *arguments)
        try:
            wait_until(lambda: writer.done() or journal.read_text().count("committed") >= 5, "rows are appended")
        finally:
            stop_file.touch()
        writer.result()


def restart_with(cluster: ProductionCluster, options: dict[str, str]) -> None:
    for machine in cluster.machines:
        machine.stop()
        machine.configure(options)
        machine.start()
        cluster.wait_until_complete()


def observe(cluster: ProductionCluster, directory: Path) -> tuple[Any, ...]:
    s3 = s3_of(cluster)
    rows = json.loads(table_clients(cluster, directory).program("iceberg_program", "read", "lake").splitlines()[0])
    listings = [s3.list_objects_v2(Bucket=bucket)["Contents"] for bucket in BUCKETS]
    return sorted(rows), listings, [remote_tiers.read_all(s3, bucket) for bucket in BUCKETS]


def test_every_object_and_the_table_return(tmp_path: Path, seed: int) -> None:
    old_key, place = secrets.token_hex(32), tmp_path / "backups"
    options = {KEY: old_key, "PACK_AFTER_SECONDS": "1", "COMPRESS_OBJECTS": ".log"}
    saved_keys = {KEY: secrets.token_hex(32), KEY_ID: "2027", PREVIOUS: f"primary:{old_key}"}
    with production_cluster(tmp_path, options=options) as cluster, ExitStack() as stack:
        first, outside = cluster.machines[0], cluster.network.host("tier")
        (tmp_path / "minio").mkdir()
        with outside.entered():
            minio = stack.enter_context(minio_server(tmp_path / "minio"))
            minio.s3().create_bucket(Bucket="cold")
            proxy = stack.enter_context(faulty_proxy(minio.url, host=outside.address))
        (tmp_path / "secret").write_text(minio.secret_key)
        keys = f"--access-key {minio.access_key} --secret-key-file {tmp_path}/secret"
        first.anvil(f"admin tiers create COLD --url {proxy.url} --bucket cold {keys}")
        for bucket in BUCKETS:
            s3_of(cluster).create_bucket(Bucket=bucket)
        Catalog(cluster.app(first), "lake").create()
        write_objects(cluster, "before")
        append_rows(cluster, tmp_path)
        restart_with(cluster, {PREVIOUS: f"2027:{saved_keys[KEY]}"})
        restart_with(cluster, saved_keys)
        write_objects(cluster, "after")
        append_rows(cluster, tmp_path)

        def is_on_tier() -> bool:
            with outside.entered():
                return minio.s3().list_objects_v2(Bucket="cold")["KeyCount"] > TIERED_LARGE + 4

        wait_until(is_on_tier, "the large objects and some packs are on the tier", READY_SECONDS, 1)
        before, credentials = observe(cluster, tmp_path), cluster.credentials

        proxy.fail_randomly(0.1, seed)
        first.anvil(f"backup create {place} --verify")
        assert proxy.faults
        print(f"\nThe tier failed {len(proxy.faults)} requests during the backup.")

        stack.close()  # The tier is lost too.
        for machine in cluster.machines:
            machine.kill()
            machine.empty_drives()
            machine.log.unlink()
        cluster.set_up()
        first.anvil(f"backup restore {place}")
        cluster.credentials = credentials
        assert observe(cluster, tmp_path) == before
        first.anvil("verify --read")
