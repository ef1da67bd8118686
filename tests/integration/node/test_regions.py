"""Two regions with databases of their own and one global database: what a node says of the other region's buckets."""

from __future__ import annotations

import json
import os
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.integration.node.conftest import Node
from tests.support.identities import allow, document
from tests.support.postgres import Cluster
from tests.support.tls import Authority
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SECRETS = {
    "JWT_SECRET": os.urandom(24).hex(),
    "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex(),
    "CLUSTER_SECRET": os.urandom(24).hex(),
}
OWN: Mapping[str, Mapping[str, str]] = {"america": {"CROSS_REGION": "redirect"}, "europe": {}}


class Region:
    """One node, and a client that signs for its region."""

    def __init__(self, node: Node, name: str, keys: dict[str, str]) -> None:
        self.node = node
        self.url = node.description["api_url"]
        self._name, self.key = name, {"AccessKeyId": keys["client_id"], "SecretAccessKey": keys["client_secret"]}
        self.s3 = self.client("s3")

    def client(self, service: str, key: dict[str, str] | None = None) -> Any:
        key = key or self.key
        return boto3.client(
            service,
            endpoint_url=self.url,
            aws_access_key_id=key["AccessKeyId"],
            aws_secret_access_key=key["SecretAccessKey"],
            region_name=self._name,
            config=Config(retries={"total_max_attempts": 1}, signature_version="s3v4" if service == "s3" else "v4"),
        )

    def sees(self, other: str) -> bool:
        try:
            self.s3.create_bucket(Bucket="probe", CreateBucketConfiguration={"LocationConstraint": other})
        except ClientError as error:
            return error.response["Error"]["Code"] != "InvalidLocationConstraint"
        self.s3.delete_bucket(Bucket="probe")
        return True


@pytest.fixture(scope="module")
def regions(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Region, Region]]:
    with two_regions(postgres_cluster, tmp_path_factory.mktemp("regions"), "regions") as started:
        yield started


@contextmanager
def two_regions(
    postgres_cluster: Cluster, folder: Path, prefix: str, own: Mapping[str, Mapping[str, str]] = OWN, **options: str
) -> Iterator[tuple[Region, Region]]:
    """Run america and europe, each with its `own` options. `prefix` begins the names of their databases."""
    names = (f"{prefix}_global", f"{prefix}_america", f"{prefix}_europe")
    urls = [postgres_cluster.create(name) for name in names]
    nodes: list[Node] = []
    try:
        for region, url in (("america", urls[1]), ("europe", urls[2])):
            node = Node(
                folder / region,
                {
                    **SECRETS,
                    **own[region],
                    **options,
                    "GLOBAL_DATABASE_URL": urls[0],
                    "REGIONAL_DATABASE_URL": url,
                    "REGION": region,
                    "CLUSTER_LISTEN_ADDR": "/ip4/127.0.0.1/udp/0/quic-v1",
                    "ENABLE_MDNS": "false",
                    "WORKERS": "1",
                },
            )
            nodes.append(node)
            node.wait_ready()
        nodes[0].command("tenants_create", "--name", "acme")
        app = ("--tenant-name", "acme", "--app-name", "all")
        keys = json.loads(nodes[0].command("apps_create", *app, "--format", "json").stdout)
        nodes[0].command("policies_grant", *app, "--action", "*", "--resource", "*")
        america, europe = Region(nodes[0], "america", keys), Region(nodes[1], "europe", keys)
        wait_until(lambda: america.sees("europe") and europe.sees("america"), "the regions know each other")
        america.s3.create_bucket(Bucket="in-america")
        europe.s3.create_bucket(Bucket="in-europe")
        yield america, europe
    finally:
        for node in nodes:
            node.kill()
        for name in names:
            postgres_cluster.drop(name)


def test_buckets_are_the_deployments_and_each_is_in_one_region(regions: tuple[Region, Region]) -> None:
    for region in regions:
        listed = region.s3.list_buckets(MaxBuckets=10)["Buckets"]
        assert {bucket["Name"]: bucket["BucketRegion"] for bucket in listed}.items() >= {
            ("in-america", "america"),
            ("in-europe", "europe"),
        }
        assert region.s3.get_bucket_location(Bucket="in-europe")["LocationConstraint"] == "europe"


def test_a_new_user_gets_nothing_from_a_vector_bucket_of_another_region(regions: tuple[Region, Region]) -> None:
    america, europe = regions
    iam, vectors = america.client("iam"), europe.client("s3vectors")
    shared = document(allow("s3vectors:GetVectorBucket", Principal={"AWS": "arn:aws:iam::acme:user/alex"}))
    vectors.create_vector_bucket(vectorBucketName="media")
    vectors.put_vector_bucket_policy(vectorBucketName="media", policy=shared)
    iam.create_user(UserName="alex")
    key = iam.create_access_key(UserName="alex")["AccessKey"]
    europe.client("s3vectors", key).get_vector_bucket(vectorBucketName="media")
    iam.delete_access_key(UserName="alex", AccessKeyId=key["AccessKeyId"])
    iam.delete_user(UserName="alex")

    iam.create_user(UserName="alex")
    successor = europe.client("s3vectors", iam.create_access_key(UserName="alex")["AccessKey"])
    with pytest.raises(ClientError, match="not authorized"):
        successor.get_vector_bucket(vectorBucketName="media")
    vectors.put_vector_bucket_policy(vectorBucketName="media", policy=shared)
    successor.get_vector_bucket(vectorBucketName="media")
    vectors.delete_vector_bucket(vectorBucketName="media")


def test_a_redirect_says_where_the_bucket_is(regions: tuple[Region, Region]) -> None:
    america, europe = regions
    with pytest.raises(ClientError) as refused:
        america.s3.put_object(Bucket="in-europe", Key="k", Body=b"x")
    reply = refused.value.response
    assert reply["Error"]["Code"] == "PermanentRedirect"
    assert reply["Error"]["Endpoint"] == europe.url.removeprefix("http://")
    assert reply["ResponseMetadata"]["HTTPHeaders"]["x-amz-bucket-region"] == "europe"


@pytest.mark.parametrize("key", ["plain", "a//b", "a/../b", "x/", "ü%2F &+?#", "k" * 1024])
def test_any_key_is_passed_on_as_it_is(regions: tuple[Region, Region], key: str) -> None:
    america, europe = regions
    body = os.urandom(100_000)
    put = europe.s3.put_object(Bucket="in-america", Key=key, Body=body, Metadata={"who": "me"}, ContentType="a/b")
    for side in regions:
        if side is europe:
            found = side.s3.get_object(Bucket="in-america", Key=key)
            assert found["Body"].read() == body
            assert (found["ETag"], found["ContentType"]) == (put["ETag"], "a/b")
    assert america.s3.get_object(Bucket="in-america", Key=key)["Body"].read() == body
    europe.s3.delete_object(Bucket="in-america", Key=key)
    with pytest.raises(ClientError, match="404"):
        america.s3.head_object(Bucket="in-america", Key=key)


def test_large_bodies_ranges_conditions_and_presigned_urls_pass(regions: tuple[Region, Region]) -> None:
    _, europe = regions
    s3, place = europe.s3, {"Bucket": "in-america", "Key": "large"}
    body = os.urandom(9 << 20)
    upload = s3.create_multipart_upload(**place)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**place, UploadId=upload, PartNumber=number, Body=part)["ETag"]}
        for number, part in ((1, body[: 5 << 20]), (2, body[5 << 20 :]))
    ]
    s3.complete_multipart_upload(**place, UploadId=upload, MultipartUpload={"Parts": parts})
    assert s3.get_object(**place)["Body"].read() == body
    assert s3.get_object(**place, Range="bytes=5242870-5242890")["Body"].read() == body[5242870:5242891]
    assert s3.head_object(**place)["ContentLength"] == len(body)
    assert [entry["Size"] for entry in s3.list_objects_v2(Bucket="in-america")["Contents"]] == [len(body)]
    with pytest.raises(ClientError, match="304"):
        s3.get_object(**place, IfNoneMatch=s3.head_object(**place)["ETag"])
    with urllib.request.urlopen(s3.generate_presigned_url("get_object", place)) as reply:
        assert reply.read() == body
    s3.delete_object(**place)


def test_a_bucket_is_made_in_the_region_that_is_asked_for(regions: tuple[Region, Region]) -> None:
    america, europe = regions
    wanted = {"LocationConstraint": "america"}
    europe.s3.create_bucket(Bucket="made-from-afar", CreateBucketConfiguration=wanted)
    assert america.s3.head_bucket(Bucket="made-from-afar")["BucketRegion"] == "america"
    europe.s3.delete_bucket(Bucket="made-from-afar")
    with pytest.raises(ClientError, match="IllegalLocationConstraint"):
        america.s3.create_bucket(Bucket="refused", CreateBucketConfiguration={"LocationConstraint": "europe"})


def test_the_other_region_judges_the_caller(regions: tuple[Region, Region]) -> None:
    _, europe = regions
    stranger = boto3.client(
        "s3",
        endpoint_url=europe.url,
        aws_access_key_id="nobody",
        aws_secret_access_key="x" * 40,
        region_name="europe",
        config=Config(retries={"total_max_attempts": 1}),
    )
    with pytest.raises(ClientError, match="InvalidAccessKeyId"):
        stranger.get_object(Bucket="in-america", Key="k")
    status, body = europe.node.get("/in-america/k")
    assert (status, b"AccessDenied" in body) == (403, True)


def test_requests_are_relayed_over_tls_with_the_version_of_the_client(
    postgres_cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority, directory = Authority(tmp_path), tmp_path / "tls"
    authority.issue(directory)
    authority.trust_in(directory)
    monkeypatch.setenv("AWS_CA_BUNDLE", str(authority.file))  # The nodes do not inherit this variable.
    opener = urllib.request.build_opener(urllib.request.HTTPSHandler(context=authority.client_context()))
    monkeypatch.setattr(urllib.request, "_opener", opener)
    with two_regions(postgres_cluster, tmp_path, "tls", TLS_DIRECTORY=str(directory)) as (america, europe):
        deny = {
            "Effect": "Deny",
            "Principal": "*",
            "Action": "s3:*",
            "Resource": "arn:aws:s3:::in-america/*",
            "Condition": {"NumericLessThan": {"s3:TlsVersion": "1.3"}},
        }
        policy = json.dumps({"Version": "2012-10-17", "Statement": [deny]})
        america.s3.put_bucket_policy(Bucket="in-america", Policy=policy)
        europe.s3.put_object(Bucket="in-america", Key="k", Body=(body := os.urandom(3 << 20)))
        url = europe.s3.generate_presigned_url("get_object", {"Bucket": "in-america", "Key": "k"})
        with opener.open(url) as reply:
            assert reply.read() == body
        with pytest.raises(urllib.error.HTTPError, match="403") as refused:
            urllib.request.urlopen(url, context=authority.client_context(ssl.TLSVersion.TLSv1_2))
        refused.value.close()
