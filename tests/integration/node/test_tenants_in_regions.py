"""A tenant as a whole in two running regions: its confinement to one of them, and its purge from both."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
from botocore.exceptions import ClientError

from anvil.client import AnvilError, Client
from tests.integration.node.test_regions import Region, two_regions
from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster

type Regions = tuple[Region, Region]


@pytest.fixture(scope="module")
def regions(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Regions]:
    own: dict[str, dict[str, str]] = {"america": {}, "europe": {}}
    with two_regions(postgres_cluster, tmp_path_factory.mktemp("tenants"), "tenants", own) as started:
        yield started


def new_tenant(regions: Regions, name: str) -> Regions:
    """Create a tenant with an app that may do everything, and return that app's view of the regions."""
    node, file = regions[0].node, regions[0].node.storage.with_name(f"{name}.json")
    keys = {"client_id": f"KEYOF{name.upper()}", "client_secret": f"the-secret-of-{name}"}
    file.with_suffix(".secret").write_text(keys["client_secret"])
    app = {
        "keys": [{"access_key": keys["client_id"], "secret_key": {"file": f"{name}.secret"}}],
        "grants": [{"action": "*", "resource": "*"}],
    }
    file.write_text(json.dumps({"tenants": {name: {"apps": {"all": app}}}}))
    node.command("apply", str(file))
    return Region(node, "america", keys), Region(regions[1].node, "europe", keys)


def test_a_confined_tenant_gets_no_data_into_the_other_region(regions: Regions) -> None:
    america, europe = new_tenant(regions, "confined")
    america.node.command(*shell_block("operate/tenants.md", "set-regions").replace("acme", "confined").split()[1:])
    refusal = "may keep data only in europe, not in america"
    for region in (america, europe):
        with pytest.raises(ClientError, match=refusal):
            region.s3.create_bucket(Bucket="refused", CreateBucketConfiguration={"LocationConstraint": "america"})
    with pytest.raises(ClientError, match=refusal):
        america.client("s3vectors").create_vector_bucket(vectorBucketName="refused")
    europe.client("s3vectors").create_vector_bucket(vectorBucketName="allowed")

    america.s3.create_bucket(Bucket="without-location")
    assert america.s3.head_bucket(Bucket="without-location")["BucketRegion"] == "europe"
    with Client(america.url, america.key["AccessKeyId"], america.key["SecretAccessKey"]) as native:
        assert native.create_bucket("native-without-location").info().region == "europe"
        with pytest.raises(AnvilError, match=refusal):
            native.create_bucket("refused", region="america")

    europe.s3.put_bucket_versioning(Bucket="without-location", VersioningConfiguration={"Status": "Enabled"})
    for command in ("standbys_add", "buckets_move"):
        result = europe.node.command(command, "--bucket", "without-location", "--region", "america", check=False)
        assert result.returncode != 0
        assert refusal in result.stderr
