"""A standby takes over from a lost region, and neither that region's return nor a restore loses a version."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest

from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster, dump_database, restore_database
from tests.support.s3_node import refusal
from tests.support.standbys import ENABLED, Site, bodies, create_paired, history, two_sites
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

Sites = tuple[Site, Site]
BUCKET = "photos"
SUSPENDED = b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
LARGE = os.urandom(1_500_000)


@pytest.fixture
def sites(postgres_cluster: Cluster, tmp_path: Path) -> Iterator[Sites]:
    with two_sites(postgres_cluster, tmp_path) as started:
        yield started


def at(key: str) -> dict[str, str]:
    return {"Bucket": BUCKET, "Key": key}


def switch_and_compare(site: Site, other: Site) -> None:
    expected = history(site.s3, BUCKET)
    site.run("standbys_switch", "--bucket", BUCKET)
    assert history(other.s3, BUCKET) == expected


def restore(site: Site, option: str, dump: bytes) -> None:
    site.node.stop()
    restore_database(site.options[option], dump)
    with psycopg.connect(site.options["REGIONAL_DATABASE_URL"]) as connection:
        connection.execute("UPDATE lease SET expires = now() WHERE name = 'standbys'")
    site.start()


def test_a_region_returns_after_a_failover_with_what_only_it_had(sites: Sites) -> None:
    america, europe = sites
    s3 = create_paired(america, europe, BUCKET, ObjectLockEnabledForBucket=True, ObjectOwnership="ObjectWriter")
    s3.delete_public_access_block(Bucket=BUCKET)
    s3.create_bucket(Bucket="alone")
    names = ("both", "erased-there", "erased-here", "held", "locked", "contested", "hidden")
    ids = {name: s3.put_object(**at(name), Body=b"shared", ACL="public-read")["VersionId"] for name in names}
    america.await_standby(BUCKET)
    europe.node.stop()
    s3.put_object(**at("both"), Body=b"america")
    only_there = s3.put_object(**at("only-there"), Body=LARGE)["VersionId"]
    s3.delete_object(**at("erased-there"), VersionId=ids["erased-there"])
    s3.delete_object(**at("hidden"))
    for name in ("held", "locked"):
        s3.put_object_legal_hold(**at(name), LegalHold={"Status": "ON"})
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}}
    s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)
    for name in ("contested", "erased-here"):
        s3.put_object_acl(**at(name), ACL="private")
    america.node.stop()
    europe.start()

    show, take_over = shell_block("deploy/standbys.md", "regions failover").splitlines()
    assert "add --yes" in europe.refuse("regions_failover", *show.split()[4:])
    assert refusal(europe.s3.put_object, **at("early"))[1] == "PermanentRedirect"
    [taken] = europe.follow_manual(take_over)

    assert (taken["bucket"], taken["left_because"]) == (BUCKET, "") and taken["complete_until"]
    s3 = europe.s3
    wait_until(lambda: europe.app.raw("HEAD", f"/{BUCKET}").status == 200, "the region serves the bucket")
    s3.put_object(**at("both"), Body=b"europe")
    for name in ("erased-here", "locked"):
        s3.delete_object(**at(name), VersionId=ids[name])
    tags = [{"Key": "seen", "Value": "yes"}]
    s3.put_object_tagging(**at("contested"), Tagging={"TagSet": tags})
    america.start()
    europe.await_standby(BUCKET)
    assert bodies(s3, BUCKET) == [
        ("both", b"europe"), ("both", b"america"), ("both", b"shared"), ("contested", b"shared"),
        ("erased-there", b"shared"), ("held", b"shared"), ("hidden", b"shared"), ("locked", b"shared"),
        ("only-there", LARGE),
    ]  # fmt: skip
    assert s3.head_object(**at("only-there"))["VersionId"] == only_there
    assert refusal(s3.get_object, **at("hidden"))[1] == "NoSuchKey"
    assert s3.get_object_legal_hold(**at("held"))["LegalHold"] == {"Status": "ON"}
    assert s3.get_object_lock_configuration(Bucket=BUCKET)["ObjectLockConfiguration"] == lock
    assert s3.get_object_tagging(**at("contested"))["TagSet"] == tags
    assert len(s3.get_object_acl(**at("contested"))["Grants"]) == 1, "the revoked grant stays revoked"
    listed = europe.follow_manual(shell_block("deploy/standbys.md", "list-returned"))
    reported = {row["key"]: row["outcome"] for row in listed}
    assert reported.keys() == {*names, "only-there", ""} and "not repeated" in reported["erased-there"]
    switch_and_compare(europe, america)


def test_a_region_that_was_given_up_returns_its_versions(sites: Sites) -> None:
    america, europe = sites
    s3 = create_paired(america, europe, BUCKET)
    erased = s3.put_object(**at("erased"))["VersionId"]
    america.await_standby(BUCKET)
    europe.node.stop()
    s3.put_object(**at("only-there"), Body=b"1")
    s3.put_object_tagging(**at("erased"), Tagging={"TagSet": [{"Key": "sent", "Value": "again"}]})
    america.node.stop()
    europe.start()
    america.skip_silence()
    give_up = ("regions_delete", "--name", "america", "--lost", "--yes")
    assert "regions failover" in europe.refuse(*give_up)
    europe.run("regions_failover", "--name", "america", "--yes")
    europe.run(*give_up)
    wait_until(lambda: europe.app.raw("PUT", f"/{BUCKET}", "versioning", body=SUSPENDED).status == 200, "it is alone")
    europe.s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration=ENABLED)
    europe.s3.delete_object(**at("erased"), VersionId=erased)

    europe.run("regions_reinstate", "--name", "america")
    america.start()

    assert "anvil admin standbys add --bucket photos --region america" in america.refuse(
        "buckets_reclaim", "--bucket", BUCKET
    )
    europe.run("standbys_add", "--bucket", BUCKET, "--region", "america")
    wait_until(lambda: bodies(europe.s3, BUCKET) == [("only-there", b"1")], "the version returns")
    switch_and_compare(europe, america)


@pytest.mark.parametrize("restored", [0, 1], ids=["bucket", "standby"])
def test_a_restored_side_is_repaired_from_the_other(sites: Sites, restored: int) -> None:
    america, europe = sites
    s3 = create_paired(america, europe, BUCKET)
    erased = s3.put_object(**at("erased"), Body=b"0")["VersionId"]
    america.await_standby(BUCKET)
    dump = dump_database(sites[restored].options["REGIONAL_DATABASE_URL"])
    s3.put_object(**at("later"), Body=b"1")
    s3.delete_object(**at("erased"), VersionId=erased)
    america.await_standby(BUCKET)

    restore(sites[restored], "REGIONAL_DATABASE_URL", dump)

    expected = [("later", b"1")] if restored else [("erased", b"0"), ("later", b"1")]
    wait_until(lambda: bodies(america.s3, BUCKET) == expected, "the bucket has every version")
    switch_and_compare(america, europe)


def test_a_restored_global_database_does_not_undo_a_move(sites: Sites) -> None:
    america, europe = sites
    america.s3.create_bucket(Bucket=BUCKET)
    dump = dump_database(america.options["GLOBAL_DATABASE_URL"])
    america.run("buckets_move", "--bucket", BUCKET, "--region", "europe")
    america.await_standby(BUCKET, None)
    europe.s3.put_object(**at("later"), Body=b"1")
    europe.node.stop()

    restore(america, "GLOBAL_DATABASE_URL", dump)

    assert refusal(america.s3.put_object, **at("lost"))[1] == "NoSuchBucket"
    europe.start()
    wait_until(lambda: europe.app.raw("HEAD", f"/{BUCKET}").status == 200, "the region has its bucket again")
    assert bodies(europe.s3, BUCKET) == [("later", b"1")]


def test_a_failover_takes_a_bucket_whose_last_switch_the_global_database_has_lost(sites: Sites) -> None:
    america, europe = sites
    create_paired(europe, america, BUCKET)
    dump = dump_database(america.options["GLOBAL_DATABASE_URL"])
    europe.run("standbys_switch", "--bucket", BUCKET)
    america.s3.put_object(**at("later"), Body=b"1")
    america.await_standby(BUCKET)
    america.node.stop()
    restore(europe, "GLOBAL_DATABASE_URL", dump)

    europe.run("regions_failover", "--name", "america", "--yes")

    wait_until(lambda: europe.app.raw("PUT", f"/{BUCKET}/next").status == 200, "the region takes writes")
    assert bodies(europe.s3, BUCKET) == [("later", b"1"), ("next", b"")]


def test_a_standby_that_lacks_an_object_says_so_and_does_not_confirm_its_put(sites: Sites) -> None:
    america, europe = sites
    create_paired(america, europe, BUCKET)
    america.await_standby(BUCKET)
    europe.node.stop()
    with america.client() as client:
        client.bucket(BUCKET).put("unreadable", LARGE, idempotency_key="once")
        america.lose_shards()
        client.bucket(BUCKET).put("small", b"1")
    europe.start()
    wait_until(
        lambda: "cannot be copied" in america.run("standbys_list")[0]["problem"], "the copy fails", pause_seconds=1
    )
    assert "'unreadable' cannot be copied" in america.refuse("standbys_switch", "--bucket", BUCKET)
    america.node.stop()

    done = europe.node.command("regions_failover", "--name", "america", "--yes")

    assert "may lack versions of any age: photos" in done.stderr
    with europe.client() as client:
        client.bucket(BUCKET).put("unreadable", LARGE, idempotency_key="once")
    assert bodies(europe.s3, BUCKET) == [("small", b"1"), ("unreadable", LARGE)]


def test_a_move_to_a_damaged_standby_keeps_the_intact_copy(sites: Sites) -> None:
    america, europe = sites
    create_paired(america, europe, BUCKET).put_object(**at("large"), Body=LARGE)
    america.await_standby(BUCKET)
    europe.lose_shards()
    assert [europe.node.command("verify", *scope, check=False).returncode for scope in ((), (BUCKET,))] == [1, 1]

    assert "The copy in america is kept" in america.refuse("buckets_move", "--bucket", BUCKET, "--region", "europe")

    europe.run("buckets_move", "--bucket", BUCKET, "--region", "america")
    assert bodies(america.s3, BUCKET) == [("large", LARGE)]


def test_a_file_that_names_a_switched_bucket_still_applies(sites: Sites, tmp_path: Path) -> None:
    america, europe = sites
    create_paired(america, europe, BUCKET)
    access = [{"bucket": BUCKET, "access": "read"}]
    tenant = {"buckets": {BUCKET: {"compression": "on"}}, "apps": {"reader": {"access": access}}}
    (file := tmp_path / "anvil.json").write_text(json.dumps({"tenants": {"acme": tenant}}))
    america.node.command("apply", str(file))
    america.run("standbys_switch", "--bucket", BUCKET)

    assert "has gone to 'europe'" in america.node.command("apply", str(file)).stderr

    file.write_text(file.read_text().replace('"on"', '"off"'))
    assert "anvil apply --region europe" in america.refuse("apply", str(file))
    assert "on -> off" in america.node.command("apply", "--region", "europe", str(file)).stdout


def test_a_backup_brings_back_a_bucket_that_goes_on_tracking_its_changes(
    sites: Sites, postgres_cluster: Cluster, tmp_path: Path
) -> None:
    america, europe = sites
    s3, place = create_paired(europe, america, BUCKET), str(tmp_path / "backups")
    erased = s3.put_object(**at("erased"), Body=LARGE)["VersionId"]
    europe.await_standby(BUCKET)
    europe.node.command("backup_create", place)
    s3.put_object(**at("later"), Body=LARGE)
    europe.await_standby(BUCKET)
    europe.node.stop()
    europe.skip_silence()
    with postgres_cluster.databases() as empty:
        new = Site(tmp_path / "new", "europe", europe.options | {"REGIONAL_DATABASE_URL": empty.regional_url})
        try:
            new.key = europe.key
            new.node.wait_ready()
            new.node.command("backup_restore", place, "--region-only")

            new.s3.delete_object(**at("erased"), VersionId=erased)

            wait_until(lambda: bodies(new.s3, BUCKET) == [("later", LARGE)], "the standby returns the later version")
            switch_and_compare(new, america)
        finally:
            new.node.kill()
