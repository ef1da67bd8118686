"""A region on the operator's PostgreSQL is promoted, and the former global database is fenced when it returns."""

from __future__ import annotations

from pathlib import Path

import pytest

from anvil_durability.promotion import fence
from tests.integration.node.conftest import StartNode
from tests.integration.node.test_cut_off_region import Sites, sites, works
from tests.support.first_app import app_of
from tests.support.node_process import READY_SECONDS
from tests.support.postgres import Cluster
from tests.support.waiting import wait_until

__all__ = ["sites"]

PROMOTE = ("admin", "regions", "promote", "--yes")


def is_merged(url: str) -> bool:
    with fence.connect(url) as former:
        return (found := fence.read(former)) is not None and found.is_merged


@pytest.mark.long
def test_the_former_database_is_fenced_and_merged(
    sites: Sites, start_node: StartNode, postgres_cluster: Cluster, tmp_path: Path
) -> None:
    home, europe, link = sites.home, sites.europe, sites.link
    leaked, local = sites.new_key("leaked"), sites.new_key("local")
    assert works(app_of(europe, local))
    app_of(home, sites.acme).s3().create_bucket(Bucket="documents")
    app_of(home, sites.acme).s3().put_object(Bucket="documents", Key="k", Body=b"kept")
    assert works(app_of(europe, sites.acme))
    url = postgres_cluster.create(f"promoted_{tmp_path.name}")
    assert "global database answers" in europe.command(*PROMOTE, "--database-url", url, check=False).stderr

    link.cut()
    europe.command("admin", "credentials", "disable", local["client_id"], check=False)
    app_of(home, sites.acme).client("iam").delete_access_key(UserName="leaked", AccessKeyId=leaked["client_id"])
    assert "pass it as --database-url" in europe.command(*PROMOTE, check=False).stderr
    used = sites.options["REGIONAL_DATABASE_URL"]
    assert "same database" in europe.command(*PROMOTE, "--database-url", used, check=False).stderr
    for _ in range(2):
        europe.command(*PROMOTE, "--database-url", url)
    europe.process.wait(READY_SECONDS)
    stale = start_node("europe", sites.options)
    assert stale.process.wait(READY_SECONDS) == 1 and "from before the promotion" in stale.log_text()

    promoted = sites.options | {"GLOBAL_DATABASE_URL": url}
    europe = start_node("europe", promoted | {"ANVIL_FAILPOINTS": "promotion.merged=kill"})
    europe.wait_ready()
    app_of(europe, sites.acme).s3().create_bucket(Bucket="after")
    assert works(app_of(europe, leaked)) and not works(app_of(europe, local))

    link.restore()
    wait_until(lambda: "Steward exited" in europe.log_text(), "it is killed after the merge's commit")
    europe.kill()
    options = {name: home.environ[name] for name in sites.options if name in home.environ}
    assert not is_merged(options["GLOBAL_DATABASE_URL"])
    europe = start_node("europe", promoted)
    europe.wait_ready()
    assert not works(app_of(europe, leaked))
    wait_until(lambda: is_merged(options["GLOBAL_DATABASE_URL"]), "the merge is repeated")
    home.process.wait(READY_SECONDS)
    stale = start_node("home", options)
    assert stale.process.wait(READY_SECONDS) == 1 and "'europe' was promoted" in stale.log_text()
    home = start_node("home", options | {"GLOBAL_DATABASE_URL": url})
    home.wait_ready()
    assert app_of(home, sites.acme).s3().get_object(Bucket="documents", Key="k")["Body"].read() == b"kept"
    assert not works(app_of(home, local))
