"""A region takes over the global database, the others follow it, and the one that had it rejoins."""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.state import DatabaseFiles, primary_url
from anvil_durability.cluster.membership import ClusterFiles, require_membership
from anvil_durability.databases.postgres import REGIONAL_DATABASE
from anvil_durability.node_state.primary_store import find_layout
from tests.cluster.test_added_region import BODY, await_link, read
from tests.integration.node.test_cut_off_region import works
from tests.support.cluster.added_regions import Site, backdate_reports, sites
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS, STOP_SECONDS
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.timeout(1200),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]

PROMOTE = ("admin", "regions", "promote")


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[list[Site]]:
    """The first region, europe with the object photos/cat, and spare machines."""
    with sites(tmp_path, 4) as found:
        home, europe, *_ = found
        home.serve("cluster", "init")
        europe.add_region(home, "europe")
        europe.app(home.credentials).s3().create_bucket(Bucket="photos")
        europe.app(home.credentials).s3().put_object(Bucket="photos", Key="cat", Body=BODY)
        yield found
        stop_together(found)


def stop_together(members: Sequence[Site]) -> None:
    """Stop the nodes at once, because one that outlives its database is slow to drain."""
    for site in members:
        if site.process is not None:
            site.process.terminate()
    for site in members:
        if site.process is not None:
            site.process.wait(STOP_SECONDS)


def new_key(site: Site, root: dict[str, str], user: str) -> dict[str, Any]:
    iam = site.app(root).client("iam")
    iam.create_user(UserName=user)
    iam.put_user_policy(UserName=user, PolicyName="all", PolicyDocument=document(allow("s3:*")))
    return dict(iam.create_access_key(UserName=user)["AccessKey"])


def admits(site: Site, root: dict[str, str], key: dict[str, Any]) -> bool:
    return works(site.app(root).with_key(key))


def is_guest(site: Site) -> bool:
    return require_membership(find_layout(site.stores)).is_guest


def merged_changes(site: Site) -> dict[str, str]:
    arguments = shlex.split(shell_block("deploy/regions.md", "region.merge_change"))[1:]
    return {entry["target"]: entry["after"]["outcome"] for entry in site.document(*arguments)}


@pytest.mark.long
def test_a_lost_home_rejoins_and_is_promoted_back(machines: list[Site], tmp_path: Path) -> None:
    home, europe, *_ = machines
    root = home.credentials
    kept, revoked_there, revoked_here = (new_key(home, root, name) for name in ("kept", "there", "here"))
    home.app(root).s3().create_bucket(Bucket="documents")
    home.app(root).s3().put_object(Bucket="documents", Key="k", Body=BODY)
    assert "global database answers" in europe.refusal(*PROMOTE, "--yes")
    assert "has the global database" in home.refusal(*PROMOTE, "--yes")

    europe.stop()  # It misses what follows.
    home.app(root).client("iam").delete_access_key(UserName="there", AccessKeyId=revoked_there["AccessKeyId"])
    home.app(root).s3().create_bucket(Bucket="late")
    home.app(root).s3().put_object(Bucket="late", Key="k", Body=BODY, ServerSideEncryption="aws:kms")
    home.stop()
    europe.serve()
    show, promote = (shlex.split(line)[1:] for line in shell_block("deploy/regions.md", "promote --yes").splitlines())
    assert "add --yes" in europe.refusal(*show)
    began = time.monotonic()
    europe.anvil(*promote)
    europe.app(root).s3().create_bucket(Bucket="after")
    print(f"From the command to the first new bucket: {time.monotonic() - began:.1f} s")
    europe.anvil(*promote)
    europe.app(root).s3().put_object(Bucket="after", Key="k", Body=BODY, ServerSideEncryption="aws:kms")
    europe.app(root).client("iam").delete_access_key(UserName="here", AccessKeyId=revoked_here["AccessKeyId"])
    assert admits(europe, root, revoked_there)

    home.serve()
    assert [admits(home, root, key) for key in (revoked_here, revoked_there, kept)] == [False, False, True]
    wait_until(lambda: not admits(europe, root, revoked_there), "the old revocation has arrived")
    assert merged_changes(europe)["bucket default/late"] == "not_applied"
    home.anvil("admin", "buckets", "reclaim", "late")
    for site, bucket in ((home, "documents"), (home, "late"), (europe, "after")):
        assert site.app(root).s3().get_object(Bucket=bucket, Key="k")["Body"].read() == BODY
    (place := tmp_path / "backups").mkdir()
    europe.anvil("backup", "create", str(place))
    assert len(europe.document("cluster", "rotate-secret")["rotated"]) == 2

    europe.stop()
    home.anvil(*promote)
    await_link(home, root, "back")
    europe.serve()
    await_link(europe, root, "back-too")
    assert (is_guest(home), is_guest(europe), read(europe, root)) == (False, True, BODY)
    assert [admits(europe, root, key) for key in (revoked_here, revoked_there, kept)] == [False, False, True]


@pytest.mark.long
def test_a_third_region_follows_and_the_lost_one_is_given_up(machines: list[Site]) -> None:
    home, europe, asia, _ = machines
    root = home.credentials
    asia.add_region(home, "asia")
    heard, local, unheard = (new_key(home, root, name) for name in ("heard", "local", "unheard"))
    wait_until(lambda: admits(europe, root, unheard), "it knows")
    europe.stop()
    home.app(root).client("iam").delete_access_key(UserName="heard", AccessKeyId=heard["AccessKeyId"])
    assert not admits(asia, root, heard)
    asia.stop()
    home.app(root).client("iam").delete_access_key(UserName="unheard", AccessKeyId=unheard["AccessKeyId"])
    home.stop()
    asia.serve()
    assert "this region only" in asia.refusal("admin", "credentials", "disable", local["AccessKeyId"])

    europe.environment["ANVIL_FAILPOINTS"] = "promotion.loaded=kill"
    assert europe.run(*PROMOTE, "--yes").returncode == -9
    del europe.environment["ANVIL_FAILPOINTS"]
    europe.anvil(*PROMOTE, "--yes")
    europe.serve()
    await_link(asia, root, "after")
    for site in (europe, asia):
        wait_until(lambda at=site: not admits(at, root, heard) and not admits(at, root, local), "nothing is revived")

    backdate_reports(find_layout(europe.stores), "us-east-1")
    europe.anvil("admin", "regions", "delete", "--name", "us-east-1", "--lost", "--yes")
    assert "was deleted" in home.refusal("serve", *home.flags)
    europe.anvil("admin", "regions", "reinstate", "--name", "us-east-1")
    home.serve()
    assert not admits(home, root, unheard)


@pytest.mark.long
def test_the_later_of_two_promotions_wins_and_a_running_home_steps_down(machines: list[Site]) -> None:
    home, europe, asia, _ = machines
    root = home.credentials
    asia.add_region(home, "asia")
    key = new_key(home, root, "ann")
    assert admits(asia, root, key) and admits(europe, root, key)
    for site in (europe, asia, home):
        site.stop()
    europe.anvil(*PROMOTE, "--yes")
    europe.run("admin", "credentials", "disable", key["AccessKeyId"])
    asia.anvil(*PROMOTE, "--yes")

    home.serve()
    await_link(home, root, "stale")
    europe.serve()
    wait_until(lambda: is_guest(home), "the first region steps down", READY_SECONDS)
    await_link(home, root, "under-europe")
    asia.serve()
    wait_until(lambda: is_guest(europe), "europe steps down", READY_SECONDS)
    for number, site in enumerate((home, europe, asia)):
        bucket = f"under-asia-{number}"
        wait_until(lambda at=site: _promotion(at) == _promotion(asia), "it follows")
        await_link(site, root, bucket)
        assert asia.app(root).raw("GET", f"/{bucket}", "location").status == 200
        wait_until(lambda at=site: not admits(at, root, key), "the loser's revocation holds")
    assert not is_guest(asia) and read(europe, root) == BODY


def _promotion(site: Site) -> int:
    return require_membership(find_layout(site.stores)).promotion


@pytest.mark.long
def test_a_replicated_region_is_promoted_after_its_copy_has_expired(machines: list[Site]) -> None:
    home, europe, second, third = machines
    root, members = home.credentials, (europe, second, third)
    for site in (second, third):
        site.serve("cluster", "join", europe.anvil("cluster", "token"))
    wait_until(europe.tolerates_a_failure, "the database is replicated", READY_SECONDS)
    home.stop()
    in_regional_database(europe, "UPDATE global_copy SET expires_at = now()")
    stop_together(members)
    for site in members:
        site.start("serve", *site.flags)
    wait_until(lambda: "add --yes" in second.run(*PROMOTE).stderr, "the region's database runs", READY_SECONDS)
    second.anvil(*PROMOTE, "--yes")
    for number, site in enumerate(members):
        site.wait_until_ready()
        await_link(site, root, f"after-{number}")
        assert (is_guest(site), read(site, root)) == (False, BODY)

    ClusterFiles(find_layout(home.stores)).peers.unlink()  # It knows none of europe's present machines.
    home.serve("cluster", "init", third.anvil("cluster", "token", "--region", "us-east-1"))
    assert home.app(root).raw("HEAD", "/after-0").headers["x-amz-bucket-region"] == "europe"


def in_regional_database(site: Site, statement: str) -> None:
    url = primary_url(DatabaseFiles(find_layout(site.stores)).sockets, REGIONAL_DATABASE)
    with psycopg.connect(url) as connection:
        connection.execute(statement)
