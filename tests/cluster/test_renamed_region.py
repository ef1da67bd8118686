"""A region is renamed while it serves, and clients, options, backups and snapshots with the old name keep working."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.node_state.primary_store import find_layout
from tests.support.cluster.added_regions import Site, sites
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(1200)

BODY = os.urandom(300_000)
RENAME = ("admin", "regions", "rename", "--name")


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[list[Site]]:
    with sites(tmp_path, 4) as found:
        yield found


def fill(site: Site, credentials: dict[str, str]) -> None:
    s3 = site.app(credentials).s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=BODY)


def assert_served(site: Site, credentials: dict[str, str], region: str) -> None:
    answer = site.app(credentials).raw("GET", "/photos/cat")
    assert (answer.status, answer.body == BODY) == (200, True)
    assert site.app(credentials).raw("HEAD", "/photos").headers["x-amz-bucket-region"] == region


def denying_deletions(*regions: str) -> str:
    """Deny the deletion of objects in lab, and that of vector buckets in `regions`."""
    objects = {"Action": "s3:DeleteObject", "Condition": {"StringEquals": {"aws:RequestedRegion": "lab"}}}
    arns = [f"arn:aws:s3vectors:{region}:*:bucket/*" for region in regions]
    denials = objects, {"Action": "s3vectors:DeleteVectorBucket", "Resource": arns}
    return document(allow("s3:*"), *({"Effect": "Deny", "Resource": "*", **each} for each in denials))


def test_a_node_keeps_its_clients_and_its_denials(machines: list[Site]) -> None:
    node = machines[0]
    node.environment["REGION"] = "lab"
    node.serve()
    credentials = node.credentials
    fill(node, credentials)
    app = node.app(credentials)
    iam = app.client("iam")
    iam.create_user(UserName="ann")
    iam.put_user_policy(UserName="ann", PolicyName="careful", PolicyDocument=denying_deletions("lab"))
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    ann = app.with_key(key).s3()
    session = app.client("sts").get_federation_token(Name="visitor", Policy=denying_deletions("lab"))["Credentials"]
    assert "app default/ann" in node.refusal(*RENAME, "lab", "--to", "europe")
    iam.put_user_policy(UserName="ann", PolicyName="careful", PolicyDocument=denying_deletions("lab", "europe"))

    node.anvil(*RENAME, "lab", "--to", "europe")
    assert_served(node, credentials, "europe")
    app.s3().create_bucket(Bucket="new", CreateBucketConfiguration={"LocationConstraint": "lab"})
    with pytest.raises(ClientError, match="AccessDenied"):
        ann.delete_object(Bucket="photos", Key="cat")
    with pytest.raises(ClientError, match="InvalidToken"):
        app.with_key(session).s3().delete_object(Bucket="photos", Key="cat")
    assert node.document(*RENAME, "lab", "--to", "europe") == {"name": "europe", "former_names": ["lab"]}
    assert node.document("admin", "regions", "show", "--name", "europe")["former_names"] == ["lab"]
    question = f"--client-id={key['AccessKeyId']}", "--action=s3:DeleteObject", "--resource=photos/cat"
    assert node.document("policy", "explain", *question)["allowed"] is False
    assert "now called 'europe'" in node.refusal("admin", "regions", "show", "--name", "lab")


@pytest.mark.long
def test_options_backups_and_snapshots_outlive_the_name(machines: list[Site], tmp_path: Path) -> None:
    node = machines[0]
    node.environment |= {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "1", "METADATA_SNAPSHOT_TIME_PERCENT": "100"}
    node.serve()
    credentials = node.credentials
    fill(node, credentials)
    (place := tmp_path / "backups").mkdir()
    s3 = node.app(credentials).s3()
    s3.create_bucket(Bucket="guarded")
    guard = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject"}
    guard["Resource"] = "arn:aws:s3:::guarded/${aws:RequestedRegion}/*"
    s3.put_bucket_policy(Bucket="guarded", Policy=json.dumps({"Version": "2012-10-17", "Statement": [guard]}))
    before = node.document("backup", "create", str(place))
    s3.delete_bucket(Bucket="guarded")
    node.anvil(*shell_block("deploy/regions.md", "regions rename").split()[1:])
    assert "stays with the region" in node.refusal("admin", "regions", "create", "--name", "us-east-1")
    node.stop()
    assert "Start it" in node.refusal(*RENAME, "frankfurt", "--to", "mainz")
    node.serve()
    assert_served(node, credentials, "frankfurt")
    node.anvil("cluster", "status")

    node.app(credentials).s3().delete_object(Bucket="photos", Key="cat")
    node.anvil("backup", "restore", str(place), "--bucket", "photos")
    assert_served(node, credentials, "frankfurt")
    assert "which was 'us-east-1'" in node.refusal("backup", "restore", str(place), "--bucket", "guarded")
    assert node.document("backup", "create", str(place)) != before

    def newest_region() -> str:
        return str(next(row["region"] for row in node.document("recover", "--list") if row["state"] == "finished"))

    wait_until(lambda: newest_region() == "frankfurt", "there is a new snapshot", READY_SECONDS)
    node.stop()
    shutil.rmtree(find_layout(node.stores).postgres)
    assert "Set REGION=frankfurt" in node.refusal("recover")
    node.environment["REGION"] = "frankfurt"
    assert node.run("recover").returncode in (0, 4)  # The object may have been restored after the snapshot.
    node.serve()
    assert node.app(credentials).raw("HEAD", "/photos").headers["x-amz-bucket-region"] == "frankfurt"
    node.anvil(*RENAME, "frankfurt", "--to", "us-east-1")
    assert node.app(credentials).raw("HEAD", "/photos").headers["x-amz-bucket-region"] == "us-east-1"


@pytest.mark.long
@pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed")
def test_a_cluster_and_an_added_region_are_renamed(machines: list[Site], tmp_path: Path) -> None:
    first, second, europe, successor = machines
    first.serve("cluster", "init")
    second.serve("cluster", "join", first.anvil("cluster", "token"))
    europe.add_region(first, "europe")
    credentials = first.credentials
    fill(europe, credentials)
    (place := tmp_path / "backups").mkdir()
    europe.anvil("backup", "create", str(place))
    assert "ask a node of 'europe'" in first.refusal(*RENAME, "europe", "--to", "paris")
    assert "exists already" in first.refusal(*RENAME, "us-east-1", "--to", "europe")

    first.anvil(*RENAME, "us-east-1", "--to", "america")
    europe.anvil(*RENAME, "europe", "--to", "paris")
    assert_served(europe, credentials | {"AWS_REGION": "europe"}, "paris")
    for machine in (first, second):
        machine.wait_until_ready()
        assert_served(machine, credentials, "paris")
    second.app(credentials).s3().create_bucket(Bucket="documents")
    assert first.app(credentials).raw("HEAD", "/documents").headers["x-amz-bucket-region"] == "america"

    first.stop()
    europe.stop()
    europe.serve()
    assert_served(europe, credentials, "paris")
    first.serve()
    europe.stop()
    token = first.anvil("cluster", "token", "--region", "paris", "--replace")
    init = ("cluster", "init", token, "--no-start", *successor.flags)
    wait_until(lambda: successor.run(*init).returncode == 0, "the region has been silent", READY_SECONDS, 5)
    successor.serve()
    successor.anvil("backup", "restore", str(place))
    assert_served(successor, credentials, "paris")


@pytest.mark.long
@pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed")
def test_a_region_follows_a_global_database_from_before_its_renaming(machines: list[Site], tmp_path: Path) -> None:
    home, europe, successor, _ = machines
    home.serve("cluster", "init")
    europe.add_region(home, "europe")
    credentials, key = home.credentials, find_layout(home.stores).secret_encryption_key.read_text().strip()
    fill(europe, credentials)
    (place := tmp_path / "backups").mkdir()
    home.anvil("backup", "create", str(place))
    europe.anvil(*RENAME, "europe", "--to", "paris")
    home.stop()
    europe.stop()

    successor.environment["ANVIL_SECRET_ENCRYPTION_KEY"] = key
    successor.serve("cluster", "init")
    successor.anvil("backup", "restore", str(place))
    europe.environment["REGION"] = "paris"
    token = successor.anvil("cluster", "token", "--region", "asia")
    assert "these stores belong to 'paris'" in europe.refusal("cluster", "init", token, *europe.flags)
    europe.add_region(successor, "europe")
    assert_served(europe, credentials | {"AWS_REGION": "paris"}, "europe")
    europe.anvil(*RENAME, "europe", "--to", "paris")
    assert_served(europe, credentials, "paris")


@pytest.mark.long
def test_a_restored_region_has_its_former_names_without_a_restart(machines: list[Site], tmp_path: Path) -> None:
    node, successor, *_ = machines
    node.environment["REGION"] = "lab"
    node.serve()
    credentials, key = node.credentials, find_layout(node.stores).secret_encryption_key.read_text().strip()
    fill(node, credentials)
    node.anvil(*RENAME, "lab", "--to", "europe")
    (place := tmp_path / "backups").mkdir()
    node.anvil("backup", "create", str(place))

    successor.environment |= {"REGION": "europe", "ANVIL_SECRET_ENCRYPTION_KEY": key}
    successor.serve()
    successor.anvil("backup", "restore", str(place))
    wait_until(lambda: successor.app(credentials).raw("GET", "/photos/cat").status == 200, "the old name is accepted")
