"""MINIO_KMS_SECRET_KEY protects the drives of `anvil server`."""

from __future__ import annotations

import base64
import json
import shutil

import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from anvil_durability.node_state.recovery import reconstruct_node_files
from anvil_durability.node_state.survey import survey_storage
from tests.support.drive_search import found_on_drives
from tests.support.minio_style_server import Server
from tests.support.node_process import PRESENT
from tests.support.postgres import Databases
from tests.support.snapshots import wait_for_snapshot

KEY, OTHER_KEY = (f"my-key:{base64.b64encode(bytes([byte]) * 32).decode()}" for byte in (1, 2))
KEY_FILE = "secrets/secret_encryption_key"


@pytest.mark.long
def test_the_drives_of_an_existing_node_become_useless_without_the_key(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    server = Server(folder := tmp_path_factory.mktemp("k"), "d{1...3}")
    drives = [folder / f"d{number}" for number in (1, 2, 3)]
    with server.running():
        server.s3().put_object(Bucket="private", Key="record", Body=b"patient 4711")
    plain_key = (drives[0] / KEY_FILE).read_text().strip()
    (folder / "key").write_text(KEY)
    with server.running(MINIO_KMS_SECRET_KEY_FILE="key", MINIO_WORM="on"):
        assert server.s3().get_object(Bucket="private", Key="record")["Body"].read() == b"patient 4711"
    assert "MINIO_WORM is ignored" in (folder / "log").read_text()
    assert not found_on_drives(drives, [plain_key])
    assert plain_key not in str(reconstruct_node_files(survey_storage(drives, 30)))

    start, export = PRESENT.command(*server.arguments), PRESENT.command("export", "d1", "d2", "d3", "out")
    variables = {"MINIO_REGION": "eu-west-1"}
    assert "MINIO_KMS_SECRET_KEY, which is not set" in server.run(*start, status=1, **variables)
    assert "another MINIO_KMS_SECRET_KEY" in server.run(*start, status=1, **variables, MINIO_KMS_SECRET_KEY=OTHER_KEY)
    assert "MINIO_KMS_SECRET_KEY, which is not set" in server.run(*export, status=1)
    (folder / "env").write_text(f"MINIO_KMS_SECRET_KEY={KEY}\n")
    server.run(*export, MINIO_CONFIG_ENV_FILE="env")
    assert found_on_drives([folder / "out"], ["patient 4711"])


@pytest.mark.long
def test_backups_and_recoveries_need_the_key(tmp_path_factory: pytest.TempPathFactory) -> None:
    server, key = Server(folder := tmp_path_factory.mktemp("k"), "d{1...4}"), {"MINIO_KMS_SECRET_KEY": KEY}
    options = {
        "EMBEDDED_DATABASE_MIRRORS": "off",
        "METADATA_SNAPSHOT_INTERVAL_SECONDS": "1",
        "METADATA_SNAPSHOT_TIME_PERCENT": "100",
    }
    place = {"STORAGE_PATH": ",".join(str(folder / f"d{number}") for number in (1, 2, 3, 4)), "REGION": "eu-west-1"}

    with server.running(**key, **options):
        assert (folder / "d1" / KEY_FILE).read_text().startswith("minio-kms:v1:")
        server.s3().put_object(Bucket="private", Key="record", Body=b"patient 4711")
        backup = PRESENT.command("backup", "create", "backups")
        assert "MINIO_KMS_SECRET_KEY" in server.run(*backup, status=1)
        server.run(*backup, **key)
        verify = PRESENT.command("backup", "verify", "backups", "--format", "json")
        assert json.loads(server.run(*verify, **key))["server_key"] == "opens"
        sockets = running_socket_dir(folder / "d1" / "postgres")
        assert sockets is not None
        wait_for_snapshot(Databases(socket_url(sockets, GLOBAL_DATABASE), socket_url(sockets, REGIONAL_DATABASE)))

    shutil.rmtree(folder / "d1")
    (folder / "d1").mkdir()
    assert "MINIO_KMS_SECRET_KEY" in server.run(*PRESENT.command("recover"), status=1, **place, **options)
    server.run(*PRESENT.command("recover"), **place, **options, **key)
    with server.running(**key, **options):
        assert server.s3().get_object(Bucket="private", Key="record")["Body"].read() == b"patient 4711"
