"""A region that starts from copies of its databases and store leaves the other regions alone until it is resumed."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from anvil.client import AnvilError
from tests.integration.node.test_database_identity import keys
from tests.integration.standbys.test_replication_between_regions import replicated
from tests.support.postgres import Cluster, dump_database, restore_database
from tests.support.requests.replication import status, wait_for
from tests.support.standbys import Site, create_paired, two_sites
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

ADVICE = "`anvil admin regions resume`"


def owed_seconds(site: Site) -> float:
    return float(site.run("standbys_list", "--bucket", "paired")[0]["behind_seconds"])


def test_a_copy_calls_no_other_region_until_it_is_resumed(postgres_cluster: Cluster, tmp_path: Path) -> None:
    with two_sites(postgres_cluster, tmp_path, CROSS_REGION="proxy") as sites, postgres_cluster.databases() as copied:
        america, europe = sites
        source, target = replicated(sites)
        create_paired(europe, america, "paired")
        europe.await_standby("paired")
        assert america.node.stop() == 0
        urls = {"GLOBAL_DATABASE_URL": copied.global_url, "REGIONAL_DATABASE_URL": copied.regional_url}
        for option, url in urls.items():
            restore_database(url, dump_database(america.options[option]))
        shutil.copytree(america.node.storage, tmp_path / "copy" / "america", ignore=shutil.ignore_patterns("*.sock"))
        europe.s3.put_object(Bucket="paired", Key="owed")
        copy = Site(tmp_path / "copy", "america", america.options | urls)
        copy.key = america.key
        try:
            copy.node.wait_ready()
            copy.s3.put_object(Bucket=source, Key="replica")
            refused = copy.app.raw("PUT", f"/{target}/forwarded")
            assert (refused.status, ADVICE.encode() in refused.body) == (503, True)
            with copy.client() as client, pytest.raises(AnvilError, match=ADVICE):
                client.bucket(target).put("native", b"")
            assert ADVICE in copy.refuse("buckets_delete", "--bucket", target)
            assert ADVICE in copy.node.command("cluster_status", check=False).stdout
            wait_until(lambda: ADVICE in str(copy.run("tasks_list")), "the replica waits")
            wait_until(
                lambda: any(ADVICE in each and "standby" in each for each in map(str, copy.node.log_lines())),
                "the standby waits",
            )
            assert (status(copy.s3, source, "replica"), keys(europe.s3, target)) == ("PENDING", [])
            assert owed_seconds(europe) > 0

            assert [copy.run("regions_resume")["was_paused"] for _ in range(2)] == [True, False]
            wait_for(copy.s3, source, "COMPLETED", "replica")
            wait_until(lambda: copy.app.raw("PUT", f"/{target}/forwarded").status == 200, "requests are forwarded")
            wait_until(lambda: not owed_seconds(europe), "the standby has followed")
            assert keys(europe.s3, target) == ["forwarded", "replica"]
            assert ADVICE not in copy.node.command("cluster_status", check=False).stdout
        finally:
            copy.node.kill()
