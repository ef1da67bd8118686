"""A tenant as a whole in two running regions: its confinement to one of them, and its purge from both."""

from __future__ import annotations

import json
import os
import re
import signal
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from botocore.exceptions import ClientError
from psycopg import sql

from anvil.client import AnvilError, Client
from tests.integration.node.conftest import StartNode
from tests.integration.node.test_regions import Region, two_regions
from tests.support.iceberg import Catalog
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster
from tests.support.s3_node import App
from tests.support.text_search import make_index
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

type Regions = tuple[Region, Region]

OPTIONS = {"ENCRYPT_AT_REST": "false", "DELETE_GRACE_SECONDS": "1", "PACK_AFTER_SECONDS": "1"}
OWN = {
    "america": {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0", "JOURNAL_RETENTION_SECONDS": "86400"},
    "europe": {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "2", "METADATA_SNAPSHOT_TIME_PERCENT": "30"},
}
SECRET = b"doomed-content "
KEPT_TABLES = re.compile("control_(auditentry|deletedname|revokedsecret)|journal|log_line|statistics|.*usage")
"""The tables that the audit entry names."""


@pytest.fixture(scope="module")
def regions(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Regions]:
    with two_regions(postgres_cluster, tmp_path_factory.mktemp("tenants"), "tenants", OWN, **OPTIONS) as started:
        yield started


def new_tenant(regions: Regions, name: str) -> Regions:
    """Create a tenant with an app that may do everything, and return that app's view of the regions."""
    node, file = regions[0].node, regions[0].node.storage.with_name(f"{uuid4()}.json")
    keys = {"client_id": f"KEYOF{name.upper()}", "client_secret": f"the-secret-of-{name}"}
    file.with_suffix(".secret").write_text(keys["client_secret"])
    app = {
        "keys": [{"access_key": keys["client_id"], "secret_key": {"file": f"{file.stem}.secret"}}],
        "grants": [{"action": "*", "resource": "*"}],
    }
    file.write_text(json.dumps({"tenants": {name: {"apps": {"all": app}}}}))
    node.command("apply", str(file))
    return Region(node, "america", keys), Region(regions[1].node, "europe", keys)


def words(line: str, tenant: str) -> list[str]:
    return line.replace("acme", tenant).split()[1:]


def rows(region: Region, query: str | sql.Composed, database: str = "REGIONAL") -> list[Any]:
    with psycopg.connect(region.node.environ[f"{database}_DATABASE_URL"]) as connection:
        return connection.execute(query).fetchall()


def tables_with(regions: Regions, text: str) -> set[str]:
    """Return the tables of all three databases in which a row has the text, also as bytes."""
    found = set()
    for region, database in ((regions[0], "GLOBAL"), (regions[0], "REGIONAL"), (regions[1], "REGIONAL")):
        tables = rows(region, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'", database)
        search = sql.SQL("SELECT {} WHERE EXISTS (SELECT FROM {} t WHERE t::text ~ {})")
        searches = [search.format(name, sql.Identifier(name), f"{text}|{text.encode().hex()}") for (name,) in tables]
        found |= {name for (name,) in rows(region, sql.SQL(" UNION ALL ").join(searches), database)}
    return found


def has_on_drive(region: Region, content: bytes) -> bool:
    for path in region.node.storage.rglob("*"):
        with suppress(OSError):
            if path.is_file() and content in path.read_bytes():
                return True
    return False


def test_a_confined_tenant_gets_no_data_into_the_other_region(regions: Regions) -> None:
    america, europe = new_tenant(regions, "confined")
    america.node.command(*words(shell_block("operate/tenants.md", "set-regions"), "confined"))
    refusal = "may keep data only in europe, not in america"
    for region in (america, europe):
        with pytest.raises(ClientError, match=refusal):
            region.s3.create_bucket(Bucket="refused", CreateBucketConfiguration={"LocationConstraint": "america"})
    with pytest.raises(ClientError, match=refusal):
        america.client("s3vectors").create_vector_bucket(vectorBucketName="refused")
    europe.client("s3vectors").create_vector_bucket(vectorBucketName="allowed")

    america.s3.create_bucket(Bucket="without-location")
    assert america.s3.head_bucket(Bucket="without-location")["BucketRegion"] == "europe"
    america.node.command("buckets_create", "--bucket", "x-by-command", "--tenant-name", "confined")
    europe.s3.delete_bucket(Bucket="x-by-command")
    with Client(america.url, america.key["AccessKeyId"], america.key["SecretAccessKey"]) as native:
        assert native.create_bucket("native-without-location").info().region == "europe"
        with pytest.raises(AnvilError, match=refusal):
            native.create_bucket("refused", region="america")

    europe.s3.put_bucket_versioning(Bucket="without-location", VersioningConfiguration={"Status": "Enabled"})
    for command in ("standbys_add", "buckets_move"):
        result = europe.node.command(command, "--bucket", "without-location", "--region", "america", check=False)
        assert result.returncode != 0
        assert refusal in result.stderr

    query = "SELECT FROM control_region WHERE name = 'europe' AND vector_tenants <> '[]'"
    wait_until(lambda: rows(america, query, "GLOBAL"), "europe has announced its vector bucket")
    result = america.node.command("tenants_set_regions", "--name", "confined", "--region", "america", check=False)
    assert "the bucket without-location, vector buckets" in result.stderr


def test_a_bucket_is_not_restored_into_a_forbidden_region(regions: Regions, tmp_path: Path) -> None:
    america, _ = new_tenant(regions, "moved")
    america.s3.create_bucket(Bucket="left-behind")
    america.node.command("backup_create", str(tmp_path / "backups"))
    america.s3.delete_bucket(Bucket="left-behind")
    america.node.command("tenants_set_regions", "--name", "moved", "--region", "europe")
    result = america.node.command("backup_restore", str(tmp_path / "backups"), "--bucket", "left-behind", check=False)
    assert (result.returncode != 0, "Traceback" in result.stderr) == (True, False)
    assert "may keep data only in europe" in result.stderr


def fill_buckets(america: Region, europe: Region) -> None:
    """Give the tenant `doomed` objects of every kind, and all that belongs to buckets."""
    s3, app = america.s3, App(america.url, "america", *america.key.values())
    s3.create_bucket(Bucket="doomed-versions", ObjectLockEnabledForBucket=True)
    for repeats in (1, 500, 100_000):
        s3.put_object(Bucket="doomed-versions", Key="doomed.txt", Body=SECRET * repeats)
    s3.delete_object(Bucket="doomed-versions", Key="doomed.txt")
    america.node.command("standbys_add", "--bucket", "doomed-versions", "--region", "europe")

    s3.create_bucket(Bucket="doomed-plain")
    upload = s3.create_multipart_upload(Bucket="doomed-plain", Key="doomed-upload")["UploadId"]
    s3.upload_part(Bucket="doomed-plain", Key="doomed-upload", UploadId=upload, PartNumber=1, Body=SECRET * 100_000)
    s3.put_object(Bucket="doomed-plain", Key="doomed-words.txt", Body=SECRET * 500)
    make_index(app, "doomed-plain")
    Catalog(app, "doomed-plain").create()
    with Client(america.url, *america.key.values()) as native:
        native.bucket("doomed-plain").acquire_lease("doomed-lease", ttl=600)
    file = america.node.storage.with_name("notes.db")
    with closing(sqlite3.connect(file, autocommit=True)) as notes:
        notes.executescript("CREATE TABLE doomed (id INTEGER PRIMARY KEY); INSERT INTO doomed VALUES (1)")
    keys = dict(zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), america.key.values(), strict=True))
    subprocess.run(
        america.node.software.command("personaldb", "create", str(file), "--group", "doomed-plain/doomed-notes"),
        env=america.node.environ | keys | {"AWS_ENDPOINT_URL": america.url, "AWS_REGION": "america"},
        check=True,
    )

    europe.s3.create_bucket(Bucket="doomed-far")
    europe.s3.put_object(Bucket="doomed-far", Key="doomed-large", Body=SECRET * 100_000)
    vectors, index = europe.client("s3vectors"), {"vectorBucketName": "doomed-vectors", "indexName": "doomed-index"}
    vectors.create_vector_bucket(vectorBucketName="doomed-vectors")
    vectors.create_index(**index, dataType="float32", dimension=2, distanceMetric="cosine")
    vectors.put_vectors(**index, vectors=[{"key": "doomed-vector", "data": {"float32": [1, 2]}}])


def fill_accounts(america: Region) -> None:
    iam, tenant = america.client("iam"), ("--tenant-name", "doomed")
    iam.create_group(GroupName="doomed-group")
    iam.add_user_to_group(GroupName="doomed-group", UserName="all")
    trust = document({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "arn:aws:iam::doomed:root"}})
    iam.create_role(RoleName="doomed-role", AssumeRolePolicyDocument=trust)
    policy = iam.create_policy(PolicyName="doomed-policy", PolicyDocument=document(allow("s3:GetObject")))["Policy"]
    iam.attach_role_policy(RoleName="doomed-role", PolicyArn=policy["Arn"])
    america.node.command("buckets_set_relations", "--bucket", "doomed-plain", "--allow", "true")
    america.node.command("relation_add", *tenant, "folder:doomed#reader@user:ann")
    america.node.command("webhooks_create", *tenant, "--webhook-name", "doomed-hook", "--url", america.url)
    user = ("--username", "doomed-admin", "--role", "TenantAdmin", "--password", "a long password")
    america.node.command("users_create", *tenant, *user)


def copy_to_neighbor(owner: Region, neighbor: Region) -> bytes:
    """Let another tenant copy a plain object, which shares its blob, and one under the owner's encryption key."""
    body, reader = os.urandom(2 << 20), {"AWS": "arn:aws:iam::acme:user/all"}
    policy = document(allow("s3:GetObject", resource="arn:aws:s3:::doomed-plain/*", Principal=reader))
    owner.s3.put_bucket_policy(Bucket="doomed-plain", Policy=policy)
    for key, encryption in (("plain", {}), ("sealed", {"ServerSideEncryption": "aws:kms"})):
        owner.s3.put_object(Bucket="doomed-plain", Key=key, Body=body, **encryption)
        neighbor.s3.copy_object(Bucket="in-america", Key=key, CopySource=f"doomed-plain/{key}")
    return body


def test_a_purge_leaves_only_the_traces_that_its_audit_entry_names(regions: Regions) -> None:
    neighbor, (america, europe) = regions[0], new_tenant(regions, "doomed")
    fill_buckets(america, europe)
    fill_accounts(america)
    copied = copy_to_neighbor(america, neighbor)
    wait_until(lambda: len(rows(europe, "SELECT FROM object_version")) == 5, "the standby is complete")
    wait_until(lambda: rows(america, "SELECT FROM pack"), "small objects are packed")
    wait_until(lambda: rows(america, "SELECT FROM index_document"), "objects are indexed")
    before = tables_with(regions, "doomed")
    assert before >= {"object_version", "upload", "vector_item", "personaldb_group", "user_lease", "control_relation"}
    assert all(has_on_drive(region, SECRET) for region in regions)

    preview, confirmed = (words(line, "doomed") for line in shell_block("operate/tenants.md", "--purge").splitlines())
    america.node.command("tenants_disable", "--name", "doomed")
    shown = america.node.command(*preview, "--format", "json", check=False)
    assert (shown.returncode, "add --yes" in shown.stderr) == (1, True), shown.stderr
    listed = {(row["region"], row["kind"]): row["names"] or row["count"] for row in json.loads(shown.stdout)}
    assert listed.items() >= {
        (("america", "buckets"), "doomed-plain, doomed-versions"),
        (("america", "unfinished_uploads"), 1),
        (("europe", "standbys"), "doomed-versions"),
        (("europe", "versions"), 4),
        (("europe", "vector_buckets"), "doomed-vectors"),
        ((None, "console_users"), 1),
    }
    assert tables_with(regions, "doomed") >= before - {"task", "standby_change"}

    began = datetime.now(UTC)
    result = america.node.command(*confirmed, check=False)
    assert result.returncode == 0, result.stderr
    assert not rows(america, "SELECT FROM control_tenant WHERE name = 'doomed'", "GLOBAL")
    [entry] = json.loads(america.node.command(*words(shell_block("operate/tenants.md", "audit list"), "")).stdout)
    assert entry["before"]["regions"]["europe"].items() >= {("buckets", 1), ("versions", 4), ("delete_markers", 1)}
    until = {(each["region"], each["place"]): each["until"] for each in entry["after"]["traces"]}
    assert timedelta(days=1) < datetime.fromisoformat(until["america", "journal"]) - began < timedelta(days=2)
    assert timedelta(days=7) < datetime.fromisoformat(until["europe", "journal"]) - began
    assert (("europe", "snapshots") in until, ("america", "snapshots") in until) == (True, False)
    assert until[None, "usage records"] is until[None, "audit trail"] is None

    ending = "SELECT FROM closed_tenant WHERE ended IS NULL"
    wait_until(lambda: not any(rows(region, ending) for region in regions), "the regions have learnt of the end")
    assert {name for name in tables_with(regions, "doomed") if not KEPT_TABLES.match(name)} == set()
    wait_until(lambda: not any(has_on_drive(region, SECRET) for region in regions), "the shards are gone", 120, 1)
    wait_until(lambda: not rows(europe, "SELECT FROM closed_tenant"), "no snapshot is older than the purge", 120, 1)
    for table in ("index_document", "personaldb_entry", "iceberg_table", "vector_item", "pack"):
        assert not rows(america, f"SELECT FROM {table}"), table
    for key in ("plain", "sealed"):
        assert neighbor.s3.get_object(Bucket="in-america", Key=key)["Body"].read() == copied
    neighbor.s3.create_bucket(Bucket="doomed-versions")
    assert "Versions" not in neighbor.s3.list_object_versions(Bucket="doomed-versions")


def test_a_lock_in_one_region_stops_the_purge_in_all(regions: Regions) -> None:
    america, europe = new_tenant(regions, "locked")
    america.s3.create_bucket(Bucket="not-locked")
    america.s3.put_object(Bucket="not-locked", Key="free", Body=b"free")
    europe.s3.create_bucket(Bucket="records", ObjectLockEnabledForBucket=True)
    europe.s3.put_object(Bucket="records", Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")
    america.node.command("tenants_disable", "--name", "locked")
    result = america.node.command("tenants_delete", "--name", "locked", "--purge", "--yes", check=False)
    assert result.returncode == 1
    assert (
        "Nothing was deleted. In the region 'europe': The bucket 'records' has versions under a legal" in result.stderr
    )

    america.node.command("tenants_enable", "--name", "locked")
    wait_until(lambda: not rows(europe, "SELECT FROM closed_tenant WHERE ended IS NULL"), "locks are accepted again")
    assert america.s3.get_object(Bucket="not-locked", Key="free")["Body"].read() == b"free"
    europe.s3.put_object(Bucket="records", Key="later", Body=b"later", ObjectLockLegalHoldStatus="ON")


def test_a_silent_region_is_named_and_the_command_can_be_repeated(regions: Regions) -> None:
    america, europe = new_tenant(regions, "waiting")
    for region, bucket in ((america, "waiting-near"), (europe, "waiting-far")):
        region.s3.create_bucket(Bucket=bucket)
        region.s3.put_object(Bucket=bucket, Key="waiting", Body=b"content")
    america.node.command("tenants_disable", "--name", "waiting")
    command = ("tenants_delete", "--name", "waiting", "--purge", "--yes")
    frozen = [europe.node.process.pid, *europe.node.descendants()]
    try:
        for pid in frozen:
            os.kill(pid, signal.SIGSTOP)
        result = america.node.command(*command, check=False)
    finally:
        for pid in frozen:
            os.kill(pid, signal.SIGCONT)
    assert result.returncode == 1
    assert "Nothing was deleted. These regions have not answered for 45 seconds: europe." in result.stderr
    assert rows(america, "SELECT FROM object_version WHERE key = 'waiting'")

    with subprocess.Popen(america.node.software.command(*command), env=america.node.environ) as interrupted:
        begun = "SELECT FROM control_auditentry WHERE action = 'tenant.begin_purge' AND target = 'waiting'"
        wait_until(lambda: rows(america, begun, "GLOBAL"), "the deletion has begun", 120)
        interrupted.kill()
    for _ in range(2):
        assert "has been purged" in europe.node.command(*command).stdout
    assert not any(rows(region, "SELECT FROM object_version WHERE key = 'waiting'") for region in regions)


def test_a_purge_deletes_from_the_tier(regions: Regions, start_node: StartNode, tmp_path: Path) -> None:
    tier, (america, _) = start_node("tier", {"WORKERS": "1"}), new_tenant(regions, "tiered")
    tier.wait_ready()
    tier.s3().create_bucket(Bucket="tier")
    (tmp_path / "secret").write_text(tier.credentials["AWS_SECRET_ACCESS_KEY"])
    remote = ("--access-key", tier.credentials["AWS_ACCESS_KEY_ID"], "--secret-key-file", str(tmp_path / "secret"))
    place = ("--url", tier.description["api_url"], "--bucket", "tier")
    america.node.command("tiers_create", "--name", "COLD", *place, *remote)
    america.s3.create_bucket(Bucket="archive")
    america.s3.put_object(Bucket="archive", Key="cold", Body=os.urandom(2 << 20), StorageClass="COLD")

    def bytes_on_tier() -> int:
        return sum(each["Size"] for each in tier.s3().list_objects_v2(Bucket="tier").get("Contents", ()))

    wait_until(lambda: rows(america, "SELECT FROM blob WHERE tier_copy_id IS NOT NULL"), "the object is on the tier")
    assert bytes_on_tier() >= 2 << 20
    america.node.command("tenants_disable", "--name", "tiered")
    assert "tiers" in america.node.command("tenants_delete", "--name", "tiered", "--purge", "--yes").stdout
    wait_until(lambda: bytes_on_tier() < 1 << 20, "the tier's copy is gone", 120, 1)
