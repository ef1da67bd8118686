"""`anvil import s3` from another Anvil, SeaweedFS and Garage, and from an endpoint that behaves like AWS."""

from __future__ import annotations

import io
import json
import tarfile
import uuid
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from pathlib import Path

import pytest

from dataplane.metadata.records.version_ids import derived_id, id_timestamp
from tests.conformance.test_imported_versions import header as import_header
from tests.support.bucket_policies import statement
from tests.support.doubles.import_source import ImportSource, SourceBucket, SourceObject, import_source
from tests.support.node_process import running_node
from tests.support.programs.import_command import Importer, content, history, make_bucket, public_policy, upload
from tests.support.programs.other_stores import garage, seaweedfs
from tests.support.s3_node import App, S3Node

pytestmark = pytest.mark.long

__all__ = ["garage", "seaweedfs"]

FLAGS = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)
VERSIONING = {"versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"}
PUBLIC_READ = (
    "<Grant><Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>"
    "<Permission>READ</Permission></Grant>"
)


@pytest.fixture
def aws() -> Iterator[ImportSource]:
    with import_source() as source:
        yield source


@pytest.fixture
def importer(aws: ImportSource, s3_node: S3Node, tmp_path: Path) -> Importer:
    return Importer(aws, s3_node.main, tmp_path)


def bucket_name() -> str:
    return f"import-{uuid.uuid4().hex[:12]}"


def test_import_from_anvil_keeps_links_ids_and_the_public_access_block(s3_node: S3Node, tmp_path: Path) -> None:
    new = s3_node.main.s3()
    with running_node(tmp_path / "old", workers=1) as node:
        source = App(node.url, node.region, node.access_key, node.secret_key)
        old = source.s3()
        bucket = make_bucket(old, versioning=True)
        first = old.put_object(Bucket=bucket, Key="report", Body=b"first")["VersionId"]
        old.put_object(Bucket=bucket, Key="report", Body=b"second")
        for key, target in (("latest", "report"), ("pinned", f"report?versionId={first}")):
            old.put_object(Bucket=bucket, Key=key, Body=b"", Metadata={"anvil-link": target})
        old.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket))
        old.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=FLAGS)
        importer = Importer(source, s3_node.main, tmp_path)
        for outcome in ("copied", "there"):
            run = importer.run(f"old:{bucket}")
            assert (run.status, run.counts[bucket]) == (0, {outcome: 4}), run.messages
        assert history(new, bucket) == history(old, bucket)
    assert (content(new, bucket, "latest"), content(new, bucket, "pinned")) == (b"second", b"first")
    assert new.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"] == FLAGS
    assert json.loads(new.get_bucket_policy(Bucket=bucket)["Policy"]) == json.loads(public_policy(bucket))
    assert s3_node.nobody.raw("GET", f"/{bucket}/report").status == 403


def test_buckets_in_several_regions_keep_ids_and_etags(importer: Importer, aws: ImportSource, s3_node: S3Node) -> None:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("forged"))
    europe, america, new = bucket_name(), bucket_name(), s3_node.main.s3()
    versions = [
        # The latest version is a multipart upload that began before the previous version was written.
        SourceObject("k", [b"a", b"bbb", b"cc"], "2020-01-01T00:00:00Z", "3HL4kqtJlcpXroDTDmJ.rmSpXd3dIb_H"),
        SourceObject("k", [b"older"], "2020-01-02T00:00:00Z", "UIORUnfndfiufdisojhr398493jfdkjF"),
        SourceObject("odd", [b"x"], version_id="3/L4kqtJl40Nr8X8gdRQBpUMLUo"),
    ]
    aws.buckets[europe] = SourceBucket(versions, "eu-west-1", VERSIONING)
    extracting = {"x-amz-meta-snowball-auto-extract": "true"}
    aws.buckets[america] = SourceBucket([SourceObject("tar", [archive.getvalue()], headers=extracting)], "us-west-2")
    run = importer.run("old:")
    assert run.status == 0, run.messages
    assert run.counts == {europe: {"copied": 3, "changed": 2}, america: {"copied": 1, "changed": 1}}
    listed = [
        (version_id, etag, is_latest) for key, version_id, _, etag, is_latest in history(new, europe) if key == "k"
    ]
    assert listed == [(each.version_id, f'"{each.etag}"', each is versions[0]) for each in versions[:2]]
    assert (content(new, europe, "k"), content(new, europe, "odd")) == (b"abbbcc", b"x")
    assert [key for key, *_ in history(new, america)] == ["tar"]
    assert content(new, america, "tar") == archive.getvalue()

    del aws.buckets[america]
    again = importer.run("old:", "--delete")
    assert (again.status, again.counts) == (1, {europe: {"there": 3}, america: {"gone": 1}})


@pytest.mark.parametrize("product", ["seaweedfs", "garage"])
def test_import_from_other_stores_keeps_etags(
    product: str, request: pytest.FixtureRequest, s3_node: S3Node, tmp_path: Path
) -> None:
    store = request.getfixturevalue(product)
    old, new = store.s3(), s3_node.main.s3()
    bucket = make_bucket(old)
    for key in ("a b", "a/x", "a+b", ""):
        old.put_object(Bucket=bucket, Key=key or "empty", Body=key.encode())
    upload(old, bucket, "parts", [5 << 20, 3])
    run = Importer(store, s3_node.main, tmp_path).run(f"old:{bucket}")
    assert (run.status, run.counts[bucket]) == (0, {"copied": 5}), run.messages
    for key, _, _, etag, _ in history(new, bucket):
        assert etag == old.head_object(Bucket=bucket, Key=key)["ETag"]


def test_access_is_never_wider_than_at_the_source(importer: Importer, aws: ImportSource, s3_node: S3Node) -> None:
    blocked, denied, new = bucket_name(), bucket_name(), s3_node.main.s3()
    named = statement(blocked, "s3:GetObject", Sid="partner", Principal={"AWS": "arn:aws:iam::other:root"})
    unknown = {"Condition": {"StringEquals": {"s3:NoSuchConditionKey": "x"}}}
    policy = public_policy(blocked, named, statement(blocked, "s3:PutObject", Sid="unknown", **unknown))
    objects = [SourceObject("foreign", [b"x"], owner="partner"), SourceObject("k", [b"x"], grants=PUBLIC_READ)]
    aws.buckets[blocked] = SourceBucket(objects, documents={"policy": policy})
    deny = public_policy(denied, statement(denied, "s3:GetObject", Effect="Deny", **unknown))
    aws.buckets[denied] = SourceBucket([SourceObject("k", [b"x"])], documents={"policy": deny})
    run = importer.run("old:")
    assert (run.status, run.counts[blocked]) == (1, {"copied": 1, "changed": 1, "left_out": 3, "conflict": 1})
    for text in ('"partner" allows identities', 'statement "unknown"', "READ for http", "no objects were copied"):
        assert text in run.messages
    assert json.loads(new.get_bucket_policy(Bucket=blocked)["Policy"]) == json.loads(public_policy(blocked))
    assert [app.raw("GET", f"/{blocked}/k").status for app in (s3_node.nobody, s3_node.other)] == [403, 403]
    assert ([key for key, *_ in history(new, blocked)], history(new, denied)) == (["k"], [])


def test_import_keeps_concurrent_writes_and_rejects_damaged_objects(
    importer: Importer, aws: ImportSource, s3_node: S3Node
) -> None:
    plain, versioned, new = bucket_name(), bucket_name(), s3_node.main.s3()
    racing = [
        SourceObject(key, parts, on_read=partial(new.put_object, Bucket=plain, Key=key, Body=b"newer"))
        for key, parts in (("parts", [b"a", b"b"]), ("whole", [b"old"]))
    ]
    aws.buckets[plain] = SourceBucket([*racing, SourceObject("x", [b"a", b"b"], stated_etag=f"{'0' * 32}-2")])
    damaged = SourceObject("k", [b"damaged"], "2020-01-02T00:00:00Z", str(uuid.uuid4()), stated_etag="0" * 32)
    aws.buckets[versioned] = SourceBucket([damaged, SourceObject("k", [b"stale"])], documents=VERSIONING)
    run = importer.run("old:")
    assert (run.status, run.counts) == (1, {plain: {"conflict": 2, "failed": 1}, versioned: {"failed": 2}})
    assert {key: content(new, plain, key) for key, *_ in history(new, plain)} == {"parts": b"newer", "whole": b"newer"}
    assert history(new, versioned) == []
    assert "Uploads" not in new.list_multipart_uploads(Bucket=plain)


def test_copies_by_an_earlier_release_are_recognized(importer: Importer, aws: ImportSource, s3_node: S3Node) -> None:
    new = s3_node.main.s3()
    bucket = make_bucket(new, versioning=True)
    kms = {"x-amz-server-side-encryption": "aws:kms"}
    objects = [
        SourceObject("erased", [b"ab"], version_id=str(uuid.uuid4())),
        SourceObject("kms", [b"ab"], version_id=str(uuid.uuid4()), headers=kms),
        SourceObject("parts", [b"a", b"b"], version_id=str(uuid.uuid4())),
    ]
    for each in objects:
        earlier = derived_id(datetime.fromisoformat(each.modified), f"{bucket}/{each.key} {each.version_id}")
        headers = import_header(earlier, id_timestamp(earlier))
        s3_node.main.raw("PUT", f"/{bucket}/{each.key}", headers=headers, body=b"ab")
    before = history(new, bucket)
    aws.buckets[bucket] = SourceBucket(objects[1:], documents=VERSIONING)
    run = importer.run("old:", "--delete")
    assert (run.status, run.counts[bucket]) == (1, {"there": 1, "changed": 1, "conflict": 1, "gone": 1})
    assert "the source has SSE-KMS and the copy does not" in run.messages
    assert history(new, bucket) == before
