"""`anvil import s3` from a real MinIO, and the commands of docs/start/minio.md."""

from __future__ import annotations

import base64
import os
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from anvil.s3.protocol import content_md5
from tests.interop.test_anvil_command import ANVIL
from tests.support.bucket_policies import statement
from tests.support.manual.blocks import shell_block
from tests.support.programs.clients import ClientFailed, Clients
from tests.support.programs.import_command import Importer, content, history, make_bucket, public_policy, upload
from tests.support.programs.other_stores import OtherStore, minio_server
from tests.support.s3_node import App, S3Node, refusal

pytestmark = pytest.mark.long

MIB = 1 << 20
COMPLIANCE = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Years": 7}}}
MINIO_RULES = b"""<LifecycleConfiguration>
<Rule><ID>purge</ID><Status>Enabled</Status><Filter/>
  <Expiration><Days>30</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration></Rule>
<Rule><ID>markers</ID><Status>Enabled</Status><DelMarkerExpiration><Days>2</Days></DelMarkerExpiration></Rule>
<Rule><ID>newest</ID><Status>Enabled</Status><Filter><Prefix>x/</Prefix></Filter>
  <NoncurrentVersionExpiration><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
</LifecycleConfiguration>"""


@pytest.fixture(scope="module")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OtherStore]:
    key = {"MINIO_KMS_SECRET_KEY": f"minio-key:{base64.b64encode(bytes(32)).decode()}"}
    with minio_server(tmp_path_factory.mktemp("minio"), key) as store:
        yield store


@pytest.fixture(scope="module")
def old(minio: OtherStore) -> Any:
    return minio.s3()


@pytest.fixture(scope="module")
def new(s3_node: S3Node) -> Any:
    return s3_node.main.s3()


@pytest.fixture
def importer(minio: OtherStore, s3_node: S3Node, tmp_path: Path) -> Importer:
    return Importer(minio, s3_node.main, tmp_path)


def tag(s3: Any, bucket: str, key: str, value: str) -> None:
    s3.put_object_tagging(Bucket=bucket, Key=key, Tagging={"TagSet": [{"Key": "state", "Value": value}]})


def tags(s3: Any, bucket: str, key: str) -> list[str]:
    return [each["Value"] for each in s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]]


def test_the_commands_of_the_page(clients: Clients, minio: OtherStore, old: Any, new: Any) -> None:
    bucket = make_bucket(old)
    old.put_object(Bucket=bucket, Key="a", Body=b"the null version")
    old.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for body in (b"1", b"22", b"333"):
        old.put_object(Bucket=bucket, Key="a", Body=body, Metadata={"who": "me"}, Tagging="colour=red&x=%2B")
    old.delete_object(Bucket=bucket, Key="a")
    upload(old, bucket, "ü +/uneven", [5 * MIB, 9 * MIB, 3], ChecksumAlgorithm="SHA256")
    upload(old, bucket, "one part", [7])
    kept = {"CacheControl": "no-store", "ContentType": "text/x", "StorageClass": "REDUCED_REDUNDANCY"}
    old.put_object(Bucket=bucket, Key="whole", Body=os.urandom(9 * MIB), ChecksumAlgorithm="SHA256", **kept)
    old.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    old.put_object(Bucket=bucket, Key="whole/", Body=b"")

    account = f"{minio.url} {minio.access_key} {minio.secret_key}"
    commands = shell_block("start/minio.md", "anvil import s3", {"http://minio.example.com:9000 minioadmin": account})
    told = clients.shell(ANVIL + commands.replace("s3 minio:", f"s3 minio:{bucket}"))
    assert f"{bucket}: 9 copied, 0 were there, 0 failed\n" in told
    assert history(new, bucket) == history(old, bucket)
    assert new.get_bucket_versioning(Bucket=bucket)["Status"] == "Suspended"
    found = new.get_object(Bucket=bucket, Key="a", VersionId=history(old, bucket)[0][1])
    assert (found["Body"].read(), found["Metadata"], found["TagCount"]) == (b"333", {"who": "me"}, 2)
    for key in ("ü +/uneven", "whole"):
        heads = [s3.head_object(Bucket=bucket, Key=key, ChecksumMode="ENABLED") for s3 in (old, new)]
        assert heads[0]["ChecksumSHA256"] == heads[1]["ChecksumSHA256"]
        assert content(new, bucket, key) == content(old, bucket, key)
    assert new.head_object(Bucket=bucket, Key="whole").items() >= kept.items()
    with pytest.raises(ClientFailed, match="another store"):
        clients.shell(f"{ANVIL} anvil import s3 minio: --to minio:")


def test_later_runs_without_versioning(importer: Importer, old: Any, new: Any, s3_node: S3Node) -> None:
    bucket = make_bucket(old)
    for key in ("at-target", "at-source", "at-both", "erased", "erased-at-target", "reborn", "tagged", "dir/hidden"):
        old.put_object(Bucket=bucket, Key=key, Body=b"first")
    old.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket))
    assert importer.run(f"old:{bucket}").status == 0
    assert s3_node.nobody.raw("GET", f"/{bucket}/tagged").status == 200

    for key in ("at-target", "at-both", "reborn", "own"):
        new.put_object(Bucket=bucket, Key=key, Body=b"target")
    new.delete_object(Bucket=bucket, Key="erased-at-target")
    for key in ("at-source", "at-both", "dir"):  # MinIO lists nothing below the name of an object.
        old.put_object(Bucket=bucket, Key=key, Body=b"source")
    for key in ("erased", "reborn"):
        old.delete_object(Bucket=bucket, Key=key)
    tag(old, bucket, "tagged", "secret")
    old.delete_bucket_policy(Bucket=bucket)
    second = importer.run(f"old:{bucket}")
    counts = {"copied": 3, "kept": 1, "conflict": 2, "gone": 2, "target_only": 2}
    assert (second.status, second.counts[bucket]) == (1, counts)
    assert f"{bucket}/erased: deleted at the source" in second.messages
    assert s3_node.nobody.raw("GET", f"/{bucket}/tagged").status == 403
    assert tags(new, bucket, "tagged") == ["secret"]

    def contents() -> dict[str, bytes]:
        return {key: content(new, bucket, key) for key, *_ in history(new, bucket)}

    expected = dict.fromkeys(("at-target", "at-both", "reborn", "own"), b"target")
    expected |= {"at-source": b"source", "dir": b"source", "tagged": b"first", "dir/hidden": b"first"}
    assert contents() == expected | {"erased": b"first"}
    third = importer.run(f"old:{bucket}", "--delete", "--replace-older", "--restore-missing")
    assert contents() == expected | {"at-both": b"source", "erased-at-target": b"first"}
    assert (third.status, third.counts[bucket]["failed"]) == (1, 1)
    assert f"{bucket}/dir/hidden: the source has it but did not list it" in third.messages


def test_locks_are_as_at_the_source(importer: Importer, old: Any, new: Any) -> None:
    bucket = make_bucket(old, ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    for key in ("free", "held", "tagged-twice", "purged", "undeleted", "superseded"):
        old.put_object(Bucket=bucket, Key=key, Body=b"x")
    marker = old.delete_object(Bucket=bucket, Key="undeleted")["VersionId"]
    old.put_object_retention(Bucket=bucket, Key="held", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
    upload(old, bucket, "free-parts", [1])
    old.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=COMPLIANCE)
    assert importer.run(f"old:{bucket}").status == 0
    assert new.get_object_lock_configuration(Bucket=bucket)["ObjectLockConfiguration"] == COMPLIANCE
    locks = {
        key: new.head_object(Bucket=bucket, Key=key).get("ObjectLockMode") for key in ("free", "free-parts", "held")
    }
    assert locks == {"free": None, "free-parts": None, "held": "GOVERNANCE"}

    later = {"Mode": "GOVERNANCE", "RetainUntilDate": until + timedelta(days=1)}
    old.put_object_retention(Bucket=bucket, Key="held", Retention=later)
    old.put_object_legal_hold(Bucket=bucket, Key="held", LegalHold={"Status": "ON"})
    tag(old, bucket, "free", "source")
    tag(old, bucket, "tagged-twice", "source")
    tag(new, bucket, "tagged-twice", "target")
    old.delete_object(Bucket=bucket, Key="purged", VersionId=old.head_object(Bucket=bucket, Key="purged")["VersionId"])
    old.delete_object(Bucket=bucket, Key="undeleted", VersionId=marker)
    old.put_object(Bucket=bucket, Key="superseded", Body=b"source")
    new.put_object(Bucket=bucket, Key="superseded", Body=b"target")
    second = importer.run(f"old:{bucket}", "--delete")
    counts = {"copied": 1, "there": 3, "updated": 2, "deleted": 2, "kept": 1, "conflict": 1, "target_only": 1}
    assert (second.status, second.counts[bucket]) == (1, counts)
    held = new.head_object(Bucket=bucket, Key="held")
    assert (held["ObjectLockLegalHoldStatus"], held["ObjectLockRetainUntilDate"]) == ("ON", later["RetainUntilDate"])
    assert (tags(new, bucket, "free"), tags(new, bucket, "tagged-twice")) == (["source"], ["target"])
    assert (content(new, bucket, "undeleted"), content(new, bucket, "superseded")) == (b"x", b"target")
    assert "purged" not in [key for key, *_ in history(new, bucket)]


def test_changes_and_omissions_are_named(
    importer: Importer, minio: OtherStore, old: Any, new: Any, s3_node: S3Node
) -> None:
    bucket, admin = make_bucket(old, versioning=True), App(minio.url, minio.region, minio.access_key, minio.secret_key)
    old.put_object(Bucket=bucket, Key="plain", Body=b"plain")
    old.put_object(Bucket=bucket, Key="link", Body=b"", Metadata={"anvil-link": "plain"})
    old.put_object(Bucket=bucket, Key="tar", Body=b"no archive", Metadata={"snowball-auto-extract": "false"})
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "minio-key"}}
    old.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [default]})
    old.put_object(Bucket=bucket, Key="kms", Body=b"secret")
    upload(old, bucket, "kms-parts", [5 * MIB, 1])
    frozen = statement(bucket, "s3:PutObject", Effect="Deny")
    old.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket, frozen))
    assert admin.raw("PUT", f"/{bucket}", "lifecycle", headers=content_md5(MINIO_RULES), body=MINIO_RULES).status == 200
    quota = b'{"quota": 1000000000, "quotatype": "hard"}'
    assert admin.raw("PUT", "/minio/admin/v3/set-bucket-quota", f"bucket={bucket}", body=quota).status == 200

    first = importer.run(f"old:{bucket}")
    assert (first.status, first.counts[bucket]) == (1, {"copied": 5, "changed": 6, "left_out": 1}), first.messages
    for text in (
        "--bytes 1000000000",
        "'minio-key'",
        "its ETag",
    ):
        assert text in first.messages
    rules = s3_node.main.raw("GET", f"/{bucket}", "lifecycle").body
    for element in (b"<ExpiredObjectAllVersions>true", b"<DelMarkerExpiration><Days>2", b"<NewerNoncurrentVersions>3"):
        assert element in rules
    statuses = {key: s3_node.nobody.raw("GET", f"/{bucket}/{key}").status for key in ("plain", "kms", "kms-parts")}
    assert statuses == {"plain": 200, "kms": 400, "kms-parts": 400}
    assert "aws:kms" in str(new.get_bucket_encryption(Bucket=bucket))
    assert "Deny" in new.get_bucket_policy(Bucket=bucket)["Policy"]
    link = new.get_object(Bucket=bucket, Key="link")
    assert (link["Body"].read(), link["Metadata"]) == (b"", {"imported-anvil-link": "plain"})
    assert new.head_object(Bucket=bucket, Key="tar")["Metadata"] == {"imported-snowball-auto-extract": "false"}

    elsewhere = replace(importer, home=importer.home / "another machine")
    again = elsewhere.run(f"old:{bucket}", "--skip", "lifecycle", "--skip", "quota")
    assert (again.status, again.counts[bucket]) == (0, {"there": 5}), again.messages


def test_a_deny_still_covers_versions(
    importer: Importer, minio: OtherStore, old: Any, new: Any, s3_node: S3Node
) -> None:
    bucket = make_bucket(old, versioning=True)
    for key in ("open", "secret"):
        old.put_object(Bucket=bucket, Key=key, Body=b"content")
    denied = statement(bucket, ["s3:GetObject", "s3:DeleteObject"], "/secret", Effect="Deny", Sid="secret")
    old.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket, statement(bucket, "s3:*"), denied))
    run = importer.run(f"old:{bucket}")
    assert run.counts[bucket]["copied"] == 2, run.messages
    for s3, anonymous in ((old, App(minio.url, minio.region)), (new, s3_node.nobody)):
        statuses = [
            anonymous.raw(method, f"/{bucket}/{each['Key']}", f"versionId={each['VersionId']}").status
            for each in s3.list_object_versions(Bucket=bucket)["Versions"]
            for method in ("GET", "DELETE")
        ]
        assert statuses == [200, 204, 403, 403]


def test_existing_target_buckets(importer: Importer, old: Any, new: Any, s3_node: S3Node) -> None:
    public, foreign, used = (make_bucket(old) for _ in range(3))
    for bucket in (public, foreign, used):
        old.put_object(Bucket=bucket, Key="k", Body=b"private")
    for bucket in (public, used):
        new.create_bucket(Bucket=bucket)
    new.put_bucket_policy(Bucket=public, Policy=public_policy(public))
    other = s3_node.other.s3()
    other.create_bucket(Bucket=foreign)
    other.put_bucket_policy(Bucket=foreign, Policy=public_policy(foreign, statement(foreign, "s3:PutObject")))
    new.put_object(Bucket=used, Key="k", Body=b"newer")
    run = importer.run(*(f"old:{bucket}" for bucket in ("no-such-bucket", public, foreign, used)), "--replace-older")
    failed, conflict = {"failed": 1}, {"conflict": 1}
    expected = {"no-such-bucket": failed, public: conflict | {"kept": 1}, foreign: failed, used: conflict}
    assert (run.status, run.counts) == (1, expected)
    assert (history(new, public), history(other, foreign), content(new, used, "k")) == ([], [], b"newer")
    assert refusal(new.head_bucket, Bucket="no-such-bucket")[0] == 404

    backwards = replace(importer, source=importer.target, target=importer.source).run(f"old:{used}")
    assert (backwards.status, content(old, used, "k")) == (1, b"private")
    assert "the target is not Anvil" in backwards.messages


def test_settings_do_not_reach_the_targets_own_objects(importer: Importer, old: Any, new: Any, s3_node: S3Node) -> None:
    bucket = make_bucket(old, ObjectLockEnabledForBucket=True)
    old.put_object(Bucket=bucket, Key="in/k", Body=b"x")
    old.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket))
    old.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=COMPLIANCE)
    rule = {"ID": "all", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 1}}
    old.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    new.create_bucket(Bucket=bucket)
    new.put_object(Bucket=bucket, Key="own", Body=b"private")
    run = importer.run(f"old:{bucket}/in/")
    assert (run.status, run.counts[bucket]) == (1, {"copied": 1, "conflict": 3}), run.messages
    assert s3_node.nobody.raw("GET", f"/{bucket}/own").status == 403
    for read in (new.get_bucket_lifecycle_configuration, new.get_object_lock_configuration):
        assert refusal(read, Bucket=bucket)[0] == 404


def test_a_wiped_source_does_not_empty_the_target(importer: Importer, old: Any, new: Any) -> None:
    bucket = make_bucket(old, ObjectLockEnabledForBucket=True)
    version_id = old.put_object(Bucket=bucket, Key="precious", Body=b"x")["VersionId"]
    run = partial(importer.run, f"old:{bucket}", "--skip", "object-lock")
    assert run().status == 0
    assert refusal(new.get_object_lock_configuration, Bucket=bucket)[0] == 404
    old.delete_object(Bucket=bucket, Key="precious", VersionId=version_id)
    old.put_object(Bucket=bucket, Key="fresh", Body=b"x")
    for outcome in ("copied", "there"):
        assert run("--delete").counts[bucket] == {outcome: 1, "gone": 1}
    assert content(new, bucket, "precious") == b"x"
    assert (run("--delete-all").status, history(new, bucket)) == (0, history(old, bucket))
