"""A token adds a region to a node that runs its own database, and each of the two has a life of its own."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.membership import HomeFiles
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from anvil_durability.node_state.primary_store import find_layout
from tests.integration.node.test_cut_off_region import works
from tests.support.cluster.added_regions import Site, backdate_reports, query, sites
from tests.support.node_process import READY_SECONDS
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.timeout(1200),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]

BODY = os.urandom(300_000)


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[list[Site]]:
    with sites(tmp_path, 3) as found:
        yield found


@pytest.fixture
def regions(machines: list[Site]) -> list[Site]:
    """The first region, europe with the object photos/cat, and a spare machine."""
    home, europe, _ = machines
    home.serve("cluster", "init")
    europe.add_region(home, "europe")
    s3 = europe.app(home.credentials).s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="cat", Body=BODY)
    return machines


def read(site: Site, credentials: dict[str, str], key: str = "cat") -> bytes:
    return bytes(site.app(credentials).s3().get_object(Bucket="photos", Key=key)["Body"].read())


def await_link(site: Site, credentials: dict[str, str], bucket: str) -> None:
    def creates_bucket() -> bool:
        return site.app(credentials).raw("PUT", f"/{bucket}").status == 200

    wait_until(creates_bucket, "the region reaches the global database", READY_SECONDS, 0.2)


def fall_silent(home: Site, europe: Site) -> None:
    europe.stop()
    backdate_reports(find_layout(home.stores), "europe")


def test_a_region_is_added_and_serves_without_the_first(regions: list[Site]) -> None:
    home, europe, _ = regions
    credentials = home.credentials
    wait_until(lambda: home.app(credentials).raw("GET", "/photos/cat").body == BODY, "the first region forwards")
    assert not (europe.stores[0] / "credentials.env").exists()

    home.stop()
    europe.app(credentials).s3().put_object(Bucket="photos", Key="during", Body=BODY)
    with pytest.raises(ClientError, match="cut off from the global database"):
        europe.app(credentials).s3().create_bucket(Bucket="new")
    europe.stop()
    europe.serve()
    assert read(europe, credentials, "during") == BODY

    home.serve()
    await_link(europe, credentials, "new")
    home.anvil("admin", "credentials", "disable", credentials["AWS_ACCESS_KEY_ID"])
    wait_until(lambda: not works(europe.app(credentials)), "the revocation has arrived")


@pytest.mark.long
def test_a_single_node_becomes_the_first_region_and_mistakes_are_explained(machines: list[Site]) -> None:
    home, europe, spare = machines
    home.serve()
    home.app(home.credentials).s3().create_bucket(Bucket="photos")
    home.app(home.credentials).s3().put_object(Bucket="photos", Key="cat", Body=BODY)
    assert "start it with `anvil cluster init`" in home.refusal("cluster", "token", "--region", "europe")
    home.stop()
    home.serve("cluster", "init")
    assert "To add a machine, omit --region" in home.refusal("cluster", "token", "--region", "us-east-1")
    assert "no machines to replace" in home.refusal("cluster", "token", "--region", "europe", "--replace")
    token, second = (home.anvil("cluster", "token", "--region", "europe") for _ in range(2))

    init = ("cluster", "init", "--no-start", *europe.flags)
    assert "not a join token" in europe.refusal(*init, "")
    assert "anvil cluster init TOKEN" in europe.refusal("cluster", "join", token, *europe.flags)
    assert "adds a machine" in europe.refusal(*init, home.anvil("cluster", "token"))
    assert "has another REGION" in europe.refusal(*init, token, "--region=asia")
    europe.serve("cluster", "init", token)
    assert read(europe, home.credentials) == BODY
    assert "as the region europe" in europe.log.read_text()
    assert "already been used" in spare.refusal("cluster", "init", token, *spare.flags)
    assert "already exists" in spare.refusal("cluster", "init", second, *spare.flags)
    replacing = home.anvil("cluster", "token", "--region", "europe", "--replace")
    assert "may still be running" in spare.refusal("cluster", "init", replacing, *spare.flags)
    assert "first region" in europe.refusal("cluster", "token", "--region", "asia")
    assert "runs the global database" in home.refusal("admin", "regions", "delete", "--name", "us-east-1")
    assert "no such member" in europe.refusal("cluster", "remove", "nobody")

    assert read(home, home.credentials) == BODY
    for site in (home, europe):
        assert len(site.document("cluster", "status")["cluster_database"]["members"]) == 1
    home.stop()
    assert "global database of its own" in home.refusal("cluster", "init", second, *home.flags)
    europe.stop()
    europe.serve("cluster", "init", token)  # A service repeats its command, and must not need the first region.


@pytest.mark.long
def test_keys_and_certificates_are_replaced_in_both_regions(regions: list[Site]) -> None:
    home, europe, _ = regions
    certificate = HomeFiles(find_layout(europe.stores)).certificate
    before = certificate.read_bytes()
    rotated = home.document("cluster", "rotate-secret")["rotated"]
    assert sorted(name.rpartition("/")[0] for name in rotated) == ["", "europe"]
    europe.anvil("cluster", "rotate-ca")
    home.anvil("cluster", "rotate-ca")
    wait_until(lambda: certificate.read_bytes() != before, "europe has a new certificate")
    wait_until(lambda: europe.run("admin", "tenants", "create", "acme").returncode == 0, "new connections work")

    europe.stop()
    home.anvil("cluster", "rotate-ca")
    europe.serve()
    await_link(europe, home.credentials, "after")


def await_rewrapping(site: Site) -> None:
    """Wait until the region no longer needs the old server key, without the hour before the pass that verifies it."""

    def has_state(state: str) -> bool:
        return bool(json.loads(site.run("admin", "server-key", "status", "--format", "json").stdout)["state"] == state)

    wait_until(lambda: has_state("waiting-to-verify"), "everything is rewrapped", READY_SECONDS, 1)
    skip_hour = "UPDATE lease SET cursor['not_before'] = '0' WHERE name = 'server-key-rewrap' RETURNING name"
    assert query(find_layout(site.stores), REGIONAL_DATABASE, skip_hour)
    site.stop()
    site.serve()
    wait_until(lambda: has_state("complete"), "the rewrapping is verified", READY_SECONDS, 1)


@pytest.mark.long
def test_the_server_key_is_rotated_in_the_order_of_the_manual(regions: list[Site]) -> None:
    home, europe, _ = regions
    old, new = find_layout(home.stores).secret_encryption_key.read_text().strip(), os.urandom(32).hex()
    prefix = "ANVIL_SECRET_ENCRYPTION_"
    rounds = (
        {f"{prefix}KEY": old, f"{prefix}PREVIOUS_KEYS": f"2027:{new}"},
        {f"{prefix}KEY": new, f"{prefix}KEY_ID": "2027", f"{prefix}PREVIOUS_KEYS": f"primary:{old}"},
    )
    for options in rounds:
        for site in (home, europe):
            site.stop()
            site.environment |= options
            site.serve()
            await_link(europe, home.credentials, f"after-{os.urandom(4).hex()}")
            key = site.app(home.credentials).client("iam").create_access_key()["AccessKey"]
            in_europe = europe.app(home.credentials).with_key(key)
            assert in_europe.s3().get_object(Bucket="photos", Key="cat")["Body"].read() == BODY
            site.app(home.credentials).client("iam").delete_access_key(AccessKeyId=key["AccessKeyId"])

    for site in (home, europe):
        await_rewrapping(site)
    for site in (home, europe):
        site.stop()
        site.environment[f"{prefix}PREVIOUS_KEYS"] = f"2027:{new}"
        site.serve()
    await_link(europe, home.credentials, "after-retirement")
    assert read(europe, home.credentials) == BODY

    europe.stop()
    home.stop()
    europe.serve()
    assert read(europe, home.credentials) == BODY


@pytest.mark.long
def test_a_region_that_was_given_up_is_shut_out_until_it_is_reinstated(regions: list[Site]) -> None:
    home, europe, _ = regions
    fall_silent(home, europe)
    token = home.anvil("cluster", "token", "--region", "europe")
    home.anvil("admin", "regions", "delete", "--name", "europe", "--lost", "--yes")
    assert "has been revoked" in regions[2].refusal("cluster", "init", token, *regions[2].flags)
    europe.start("serve", *europe.flags)
    assert europe.process is not None and europe.process.wait(READY_SECONDS) == 1
    assert "was deleted" in europe.log.read_text()
    assert home.document("cluster", "rotate-secret")["skipped"] == []
    home.stop()
    assert "was deleted" in europe.refusal("serve", *europe.flags), "it must not serve from its copy"

    home.serve()
    home.anvil("admin", "regions", "reinstate", "--name", "europe")
    europe.serve()
    assert [row["name"] for row in europe.document("admin", "buckets", "list-unclaimed")] == ["photos"]


@pytest.mark.long
def test_the_drives_of_an_added_region_are_exported(regions: list[Site], tmp_path: Path) -> None:
    home, europe, _ = regions
    europe.stop()
    home.stop()
    europe.anvil("export", *map(str, europe.stores), str(tmp_path / "export"))
    assert (tmp_path / "export" / "photos" / "cat").read_bytes() == BODY


@pytest.mark.long
def test_new_machines_take_a_lost_region_and_restore_its_backup(regions: list[Site], tmp_path: Path) -> None:
    home, europe, successor = regions
    (place := tmp_path / "backups").mkdir()
    europe.anvil("backup", "create", str(place))
    fall_silent(home, europe)
    successor.add_region(home, "europe", "--replace")
    successor.anvil("backup", "restore", str(place))
    assert read(successor, home.credentials) == BODY
    europe.start("serve", *europe.flags)
    assert europe.process is not None and europe.process.wait(READY_SECONDS) == 1
    assert "other machines have taken it" in europe.log.read_text()


@pytest.mark.long
def test_a_region_reconnects_to_a_first_one_that_was_restored(regions: list[Site], tmp_path: Path) -> None:
    home, europe, successor = regions
    credentials, key = home.credentials, find_layout(home.stores).secret_encryption_key.read_text().strip()
    (place := tmp_path / "backups").mkdir()
    home.anvil("backup", "create", str(place))
    home.stop()
    successor.environment["ANVIL_SECRET_ENCRYPTION_KEY"] = key
    successor.serve("cluster", "init")
    successor.anvil("backup", "restore", str(place))

    europe.stop()
    europe.add_region(successor, "europe")
    await_link(europe, credentials, "after")
    assert read(europe, credentials) == BODY
    assert len(successor.document("cluster", "rotate-secret")["rotated"]) == 2


@pytest.mark.long
@pytest.mark.parametrize("lost", [0, 1], ids=["first", "added"])
def test_a_lost_database_is_recovered_from_a_snapshot(regions: list[Site], lost: int) -> None:
    home, europe, _ = regions
    credentials, site = home.credentials, regions[lost]
    home.app(credentials).s3().create_bucket(Bucket="documents")
    home.app(credentials).s3().put_object(Bucket="documents", Key="k", Body=BODY)
    site.stop()
    site.environment |= {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "1", "METADATA_SNAPSHOT_TIME_PERCENT": "100"}

    def snapshots() -> set[str]:
        return {row["snapshot"] for row in site.document("recover", "--list") if row["state"] == "finished"}

    earlier = snapshots()
    site.serve()
    wait_until(lambda: snapshots() - earlier, "there is a new snapshot", READY_SECONDS)
    site.stop()

    shutil.rmtree(find_layout(site.stores).postgres)
    site.anvil("recover")
    site.serve()
    await_link(europe, credentials, "after")
    assert read(europe, credentials) == BODY
    layout = find_layout(home.stores)
    wait_until(
        lambda: len(query(layout, GLOBAL_DATABASE, "SELECT FROM control_clustermember")) == 2, "both have registered"
    )
