"""`anvil export` writes what clients have stored, from a backup and from the drives of a stopped node."""

from __future__ import annotations

import json
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres
from anvil_durability.maintenance.scratch import copy_database
from anvil_durability.storage_layout import StorageLayout
from tests.support.crashes.drive_node import DriveNode, drive_node, flip_byte
from tests.support.iceberg import Catalog
from tests.support.minio_admin import admin
from tests.support.node_process import PRESENT, READY_SECONDS, node_environment
from tests.support.packs import wait_until_packed
from tests.support.programs.minio_volumes import file_states
from tests.support.programs.other_stores import OtherStore, minio, minio_server
from tests.support.remote_tiers import BODIES, OPTIONS, Tier, fill, is_remote
from tests.support.waiting import wait_until

__all__ = ["minio"]

KEY = {"ANVIL_SECRET_ENCRYPTION_KEY": bytes(range(32)).hex()}
VECTOR = {"key": "one", "data": {"float32": [0.5, -2.0]}, "metadata": {"year": 2026, "text": "long"}}
ODD_KEYS = ("../../outside", "a", "/rooted", "two//slashes", "x" * 300, "folder-with-content/", "name.anvil.json")
PLAIN_KEYS = ("a-b", "a/b", "ü +%&\\:.txt", "tail.", *(f"a.{number}" for number in range(1100)))
"""The numbered keys put a page of the listing between the object `a` and the folder of that name."""


@dataclass(frozen=True)
class Stopped:
    drives: list[Path]
    backups: Path
    first_version: str
    outdated: Path
    """A copy of the first drive from before any bucket was created."""


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory, minio: OtherStore) -> Iterator[Stopped]:
    directory = tmp_path_factory.mktemp("export")
    snapshots = {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "2", "METADATA_SNAPSHOT_TIME_PERCENT": "20"}
    features = {"COMPRESS_OBJECTS": "*", "EMBEDDED_DATABASE_MIRRORS": "auto"}
    with drive_node(directory, 3, OPTIONS | KEY | snapshots | features) as node:
        node.start()
        node.stop()
        copy_drive(node.paths[0], directory / "outdated")
        node.start()
        s3, tier = node.app.s3(), Tier(node, minio).create()
        for bucket in ("local", "tiered", "kms", "names", "history", "customer", "empty"):
            s3.create_bucket(Bucket=bucket)
        fill(s3, "local")
        fill(s3, "kms", ServerSideEncryption="aws:kms")
        s3.put_object(Bucket="tiered", Key="remote", Body=BODIES["parts"], StorageClass=tier.name)
        for key in (*ODD_KEYS, *PLAIN_KEYS):
            s3.put_object(Bucket="names", Key=key, Body=key.encode())
        s3.put_object(Bucket="names", Key="folder/")
        s3.put_object(
            Bucket="customer", Key="secret", Body=b"x", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32
        )
        s3.put_bucket_versioning(Bucket="history", VersioningConfiguration={"Status": "Enabled"})
        first = s3.put_object(Bucket="history", Key="report", Body=b"first", Metadata={"by": "me"}, Tagging="a=b")
        s3.put_object(Bucket="history", Key="report", Body=b"second")
        s3.put_object(Bucket="history", Key="deleted", Body=b"deleted")
        s3.delete_object(Bucket="history", Key="deleted")
        store_more_than_objects(node, directory)
        wait_until_packed(node.databases.regional_url)
        wait_until(lambda: is_remote(node, "remote"), "the object is on its tier")
        node.command("backup", "create", str(directory / "backups"))
        node.wait_mirrored(1)
        assert "is using these drives" in export(*node.paths, directory / "out", status=1).stderr
        node.kill()
        yield Stopped(node.paths, directory / "backups", first["VersionId"], directory / "outdated")


def store_more_than_objects(node: DriveNode, directory: Path) -> None:
    s3, vectors = node.app.s3(), node.app.client("s3vectors")
    for bucket in ("links", "team", "lake"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket="links", VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket="links", Key="ü report", Body=b"old")["VersionId"]
    s3.put_object(Bucket="links", Key="ü report", Body=BODIES["large"], ServerSideEncryption="aws:kms")
    for key, target in (("latest", "%C3%BC%20report"), ("pinned", f"%C3%BC%20report?versionId={old}")):
        s3.put_object(Bucket="links", Key=key, Metadata={"anvil-link": target})
    s3.put_object(Bucket="links", Key="broken", Metadata={"anvil-link": "nothing"})
    s3.create_multipart_upload(Bucket="links", Key="unfinished")

    with closing(sqlite3.connect(directory / "notes.db")) as notes, notes:
        notes.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY, text BLOB)")
        notes.execute("CREATE VIEW sizes AS SELECT id, length(text) FROM notes")
        notes.execute("INSERT INTO notes VALUES (1, 'milk'), (2, randomblob(2000000))")  # This needs an object.
    subprocess.run(
        PRESENT.command("personaldb", "create", str(directory / "notes.db"), "--group", "team/ann/notes"),
        env=node_environment() | OtherStore(node.app.url, node.app.access_key, node.app.secret_key).environment(),
        check=True,
    )
    catalog = Catalog(node.app, "lake")
    catalog.call("POST", "namespaces", {"namespace": ["sales"]})
    catalog.create("orders")

    index = {"vectorBucketName": "vectors", "indexName": "index"}
    vectors.create_vector_bucket(vectorBucketName="vectors")
    hidden = {"nonFilterableMetadataKeys": ["text"]}
    vectors.create_index(
        **index, dataType="float32", dimension=2, distanceMetric="cosine", metadataConfiguration=hidden
    )
    vectors.put_vectors(**index, vectors=[VECTOR])


def copy_drive(source: Path, target: Path) -> Path:
    """Copy a drive with the owners of its files, which PostgreSQL checks."""
    target.parent.mkdir(exist_ok=True)
    subprocess.run(["cp", "-a", source, target], check=True)
    return target


def export(*arguments: object, status: int, variables: dict[str, str] = KEY) -> subprocess.CompletedProcess[str]:
    result = subprocess.run(
        PRESENT.command("export", *map(str, arguments)),
        cwd="/",
        env=node_environment() | variables,
        capture_output=True,
        text=True,
        timeout=READY_SECONDS,
        check=False,
    )
    assert result.returncode == status and "Traceback" not in result.stderr, result.stdout + result.stderr
    return result


def files_in(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def require_everything(folder: Path, result: subprocess.CompletedProcess[str]) -> None:
    lines = list(map(json.loads, result.stdout.splitlines()))
    assert [line["name"] for line in lines if "error" in line] == ["customer/secret", "links/broken"]
    assert files_in(folder / "links") == {"ü report": BODIES["large"], "latest": BODIES["large"], "pinned": b"old"}
    with closing(sqlite3.connect(folder / "_personaldb/team/ann/notes.sqlite")) as notes:
        assert notes.execute("SELECT * FROM sizes").fetchall() == [(1, 4), (2, 2_000_000)]
    [table] = json.loads((folder / "_iceberg/lake.json").read_bytes())["tables"]
    assert (table["name"], (folder / "lake" / table["metadata_key"]).is_file()) == ("orders", True)
    index, vector = map(json.loads, (folder / "_vectors/default/vectors/index.jsonl").read_bytes().splitlines())
    assert (index["dimension"], vector) == (2, VECTOR)
    assert "noncurrent versions (add --versions)" in result.stderr and "unfinished uploads" in result.stderr
    assert "SSE-C" in result.stderr
    assert files_in(folder / "local") == files_in(folder / "kms") == BODIES
    assert files_in(folder / "tiered") == {"remote": BODIES["parts"]}
    assert files_in(folder / "history") == {"report": b"second"}
    assert files_in(folder / "names") == {key: key.encode() for key in PLAIN_KEYS}
    assert (folder / "empty").is_dir() and (folder / "names" / "folder").is_dir()
    renamed = {line["key"]: folder / line["file"] for line in lines if "file" in line}
    assert {key: path.read_text() for key, path in renamed.items()} == {key: key for key in ODD_KEYS}
    for key, path in renamed.items():
        assert path.parent == folder / "_renamed" / "names"
        assert json.loads(Path(f"{path}.anvil.json").read_bytes())["key"] == key
    assert not (folder / ".anvil-export").exists()


def test_a_backup_is_exported_and_a_second_run_only_adds(stopped: Stopped, tmp_path: Path) -> None:
    folder, before = tmp_path / "out", file_states(stopped.backups)
    assert "needs the server key" in export(stopped.backups, folder, status=1, variables={}).stderr
    require_everything(folder, export(stopped.backups, folder, "--json", status=1))
    assert list(tmp_path.iterdir()) == [folder]

    (folder / "local" / "large").unlink()
    (folder / "local" / "small").write_bytes(b"edited")
    buckets = ("--bucket=local", "--bucket=history")
    result = export(stopped.backups, folder, *buckets, "--versions", "--metadata", status=1)
    assert "local: 1 written, 2 were there, 0 renamed, 1 failed" in result.stdout
    assert "local/small exists with another size or time" in result.stderr
    assert (folder / "local" / "small").read_bytes() == b"edited"
    assert (folder / "local" / "large").read_bytes() == BODIES["large"]
    [old] = (folder / "_versions" / "history" / "report").glob(f"*-{stopped.first_version}")
    fields = json.loads(Path(f"{old}.anvil.json").read_bytes())
    assert (old.read_bytes(), fields["metadata"], fields["tags"]) == (b"first", {"by": "me"}, {"a": "b"})
    assert len(list(folder.glob("_versions/history/deleted/*.deleted"))) == 1
    assert file_states(stopped.backups) == before


@pytest.mark.long
def test_a_second_run_fills_the_empty_file_of_a_link_and_keeps_an_edited_catalog(
    stopped: Stopped, tmp_path: Path
) -> None:
    arguments = (stopped.backups, tmp_path, "--bucket=links", "--bucket=team", "--bucket=lake", "--metadata")
    export(*arguments, status=1)
    link, catalog = tmp_path / "links" / "pinned", tmp_path / "_iceberg" / "lake.json"
    link.write_bytes(b"")  # This is what version 0.4 wrote.
    shutil.copystat(f"{link}.anvil.json", link)
    catalog.write_text("edited")
    lines = map(json.loads, export(*arguments, "--json", status=1).stdout.splitlines())
    assert [line["name"] for line in lines if "error" in line] == ["links/broken", "the Iceberg catalog of lake"]
    assert (link.read_bytes(), catalog.read_text()) == (b"old", "edited")


def test_drives_are_exported_from_a_mirror_when_the_database_drive_is_lost(stopped: Stopped, tmp_path: Path) -> None:
    before = file_states(stopped.drives[0].parent)
    result = export(tmp_path / "lost", *stopped.drives[1:], tmp_path / "out", "--json", status=1)
    require_everything(tmp_path / "out", result)
    assert "/mirror/" in result.stderr and "may be missing" not in result.stderr
    assert "It is the last argument" in export(*stopped.drives, status=2).stderr
    assert file_states(stopped.drives[0].parent) == before


@pytest.mark.long
def test_the_mirror_is_used_instead_of_an_outdated_first_drive(stopped: Stopped, tmp_path: Path) -> None:
    result = export(stopped.outdated, *stopped.drives[1:], tmp_path, "--bucket=local", status=0)
    assert files_in(tmp_path / "local") == BODIES
    assert "skipping a database" in result.stderr
    assert "copies of the same drive" in export(stopped.outdated, *stopped.drives, tmp_path, status=1).stderr


@pytest.mark.long
def test_an_outdated_first_drive_without_its_mirror_is_reported(stopped: Stopped, tmp_path: Path) -> None:
    [other] = [drive for drive in stopped.drives[1:] if not any(drive.glob("mirror/*"))]
    assert "latest changes may be missing" in export(stopped.outdated, other, tmp_path, status=1).stderr


@pytest.mark.long
def test_an_unfinished_import_fails_the_export(stopped: Stopped, tmp_path: Path) -> None:
    volumes = [copy_drive(drive, tmp_path / drive.name / ".anvil").parent for drive in stopped.drives]
    with minio_server(tmp_path, drives=[volume.name for volume in volumes]) as store:
        store.s3().create_bucket(Bucket="not-imported")
    result = export(*volumes, tmp_path / "out", "--bucket=local", status=1)
    assert "IMPORT_MINIO" in result.stderr
    assert files_in(tmp_path / "out" / "local") == BODIES


@pytest.mark.long
def test_a_partial_import_fails_the_export_unless_it_was_accepted(tmp_path: Path) -> None:
    with drive_node(tmp_path, 1, KEY) as node:
        node.start()
        node.app.s3().create_bucket(Bucket="arrived")
        node.app.s3().put_object(Bucket="arrived", Key="file", Body=b"content")
        for source in ("first-minio", "second-minio"):
            admin(node.app, "anvil/set-import-state", {"finished": True, "gaps": 2, "digest": "a"}, source=source)
        admin(node.app, "anvil/accept-import", source="second-minio")
        node.command("backup", "create", str(tmp_path / "backups"))
        node.stop()
        for number, arguments in enumerate(([tmp_path / "backups"], ["--bucket=arrived", *node.paths])):
            errors = export(*arguments, tmp_path / f"out{number}", status=1).stderr
            assert "first-minio" in errors and "second-minio" not in errors
            assert files_in(tmp_path / f"out{number}") == {"arrived/file": b"content"}


@pytest.mark.long
def test_drives_with_two_histories_fail_the_export(tmp_path: Path) -> None:
    with drive_node(tmp_path, 2, KEY | {"EMBEDDED_DATABASE_MIRRORS": "auto"}) as node:
        node.start()
        node.wait_mirrored(1)
        node.stop()
        for absent in reversed(node.paths):
            away = absent.rename(tmp_path / "away")
            node.start("--accept-data-loss")
            node.app.s3().create_bucket(Bucket=f"without-{absent.name}")
            node.stop()
            away.rename(absent)
        assert "Export that history separately" in export(*node.paths, tmp_path / "out", status=1).stderr


@pytest.mark.long
def test_a_second_run_corrects_metadata_and_names_leftovers_and_other_regions(tmp_path: Path) -> None:
    folder, backups = tmp_path / "out", tmp_path / "backups"

    def export_again(*flags: str, status: int) -> dict[str, str]:
        lines = map(json.loads, export(backups, folder, "--json", *flags, status=status).stdout.splitlines())
        found = {line["name"]: line["status"] for line in lines if "status" in line}
        return {name: status for name, status in found.items() if not name.endswith(".anvil.json")}

    with drive_node(tmp_path, 1, KEY) as node:
        node.start()
        s3 = node.app.s3()
        for bucket in ("kept", "dropped", "abroad"):
            s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket="kept", VersioningConfiguration={"Status": "Enabled"})
        expired = s3.put_object(Bucket="kept", Key="a/tagged")["VersionId"]
        for key in ("a/tagged", "a/deleted", "a/folder/", "a//odd", "edited", "other//odd", "both", "both/below"):
            s3.put_object(Bucket="kept", Key=key, Tagging="keep=2027")
        s3.put_object(Bucket="dropped", Key="file")
        node.command("backup", "create", str(backups))
        assert export_again("--metadata", "--versions", status=0) == {}
        for key in ("a/tagged", "edited"):
            s3.put_object_tagging(Bucket="kept", Key=key, Tagging={"TagSet": [{"Key": "keep", "Value": "2037"}]})
        s3.delete_object(Bucket="kept", Key="a/tagged", VersionId=expired)
        for bucket, key in (("kept", "a/deleted"), ("kept", "a//odd"), ("kept", "both/below"), ("dropped", "file")):
            s3.delete_object(Bucket=bucket, Key=key)
        s3.delete_bucket(Bucket="dropped")
        node.command("regions_create", "--name", "far")
        with psycopg.connect(node.databases.global_url) as database:
            region = "SELECT id FROM control_region WHERE name = 'far'"
            database.execute(f"UPDATE control_bucket SET region_id = ({region}) WHERE name = 'abroad'")
        node.command("backup", "create", str(backups))
    edited = folder / "kept" / "edited.anvil.json"
    edited.write_text(edited.read_text().replace("2027", "mine"))
    before = files_in(folder)
    [renamed], [version] = ([name for name in before if name.endswith(end)] for end in ("-a_odd", expired))

    assert export_again("--bucket=kept", "--prefix=a/", status=0) == {"kept/a/deleted": "leftover", renamed: "leftover"}
    corrected = "kept/a/tagged.anvil.json"
    assert files_in(folder) == before | {corrected: before[corrected].replace(b'"2027"', b'"2037"')}
    assert export_again("--metadata", "--versions", status=1) == {
        **dict.fromkeys(("kept/a/deleted", "kept/both/below", "dropped/file", version), "leftover"),
        **dict.fromkeys(("kept/edited", "abroad"), "failed"),
    }
    assert "mine" in edited.read_text()


@pytest.mark.long
def test_a_prefix_needs_the_right_key_and_follows_no_link(stopped: Stopped, tmp_path: Path) -> None:
    drives, folder, outside = stopped.drives[0].with_name("d{1...3}"), tmp_path / "out", tmp_path / "outside"
    before = file_states(drives.parent)
    wrong = {"ANVIL_SECRET_ENCRYPTION_KEY": bytes(range(1, 33)).hex()}
    assert "server key" in export(drives, folder, status=1, variables=wrong).stderr
    assert "has no bucket 'name'" in export(drives, folder, "--bucket=name", status=1).stderr
    outside.mkdir()
    (folder / "names").mkdir()
    (folder / "names" / "a").symlink_to(outside)
    assert "names/a/b is in _renamed/" in export(drives, folder, "--bucket=names", "--prefix=a/", status=0).stdout
    assert list(outside.iterdir()) == []
    assert file_states(drives.parent) == before


@pytest.mark.long
def test_damage_is_named_and_leaves_no_file(stopped: Stopped, tmp_path: Path) -> None:
    backups = shutil.copytree(stopped.backups, tmp_path / "backups")
    for path in backups.glob("blobs/*/*"):
        if path.stat().st_size > 1 << 20:
            flip_byte(path, path.stat().st_size // 2)
    result = export(backups, tmp_path / "out", "--bucket=local", status=1)
    assert "local/parts: " in result.stderr and "another backup" in result.stderr
    assert files_in(tmp_path / "out" / "local") == {key: body for key, body in BODIES.items() if key != "parts"}


@pytest.mark.long
def test_without_a_database_the_snapshot_is_used_and_the_status_says_so(stopped: Stopped, tmp_path: Path) -> None:
    ignored = shutil.ignore_patterns("postgres", "mirror", "run")
    drives = [shutil.copytree(drive, tmp_path / drive.name, ignore=ignored) for drive in stopped.drives]
    result = export(*drives, tmp_path / "out", "--bucket=names", "--prefix=a/", status=1)
    assert "changes after the snapshot" in result.stderr
    assert files_in(tmp_path / "out") == {"names/a/b": b"a/b"}


@pytest.mark.long
def test_a_backup_is_exported_from_another_store(stopped: Stopped, minio: OtherStore, tmp_path: Path) -> None:
    s3 = minio.s3()
    s3.create_bucket(Bucket="exported-backups")
    for name, content in files_in(stopped.backups).items():
        s3.put_object(Bucket="exported-backups", Key=f"place/{name}", Body=content)
    export("s3://exported-backups/place", tmp_path, "--bucket=local", status=0, variables=KEY | minio.environment())
    assert files_in(tmp_path / "local") == BODIES


@pytest.mark.long
def test_drives_are_exported_with_an_external_database(stopped: Stopped, tmp_path: Path) -> None:
    server = EmbeddedPostgres(copy_database(StorageLayout(stopped.drives[0]), tmp_path / "database"))
    server.start()
    try:
        urls = {
            "GLOBAL_DATABASE_URL": server.url(GLOBAL_DATABASE),
            "REGIONAL_DATABASE_URL": server.url(REGIONAL_DATABASE),
        }
        result = export(*stopped.drives[1:], tmp_path / "out", "--bucket=kms", status=0, variables=KEY | urls)
    finally:
        server.stop()
    assert "reading a copy" not in result.stderr
    assert files_in(tmp_path / "out" / "kms") == BODIES
