"""Writes with `x-anvil-import-of`: what they keep, what they may replace, and who may send them."""

from __future__ import annotations

import hashlib
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import urlencode

import pytest

from dataplane.metadata.records.version_ids import new_id
from tests.support.remotes import Remote
from tests.support.requests.replication import replicate, rule, status, wait_for, with_markers
from tests.support.s3_node import App, Reply, S3Node
from tests.support.waiting import wait_until

AWS_ID = "3HL4kqtJlcpXroDTDmJ.rmSpXd3dIb_H"


def day(number: int) -> datetime:
    return datetime(2020, 1, number, tzinfo=UTC)


def seen(number: int) -> str:
    return f"{day(number).isoformat()}/{hashlib.md5(b'imported').hexdigest()}"


def header(version_id: str, created: datetime, **fields: object) -> dict[str, str]:
    more = {name.replace("_", "-"): str(value) for name, value in fields.items()}
    return {"x-anvil-import-of": urlencode({"id": version_id, "created": created.isoformat(), **more})}


def put(app: App, bucket: str, version_id: str, created: datetime, **fields: object) -> Reply:
    return app.raw("PUT", f"/{bucket}/k", headers=header(version_id, created, **fields), body=b"imported")


def test_foreign_ids_are_kept_and_ordered_by_time(s3_node: S3Node, s3: Any, versioned: str) -> None:
    minio_id, marker_id, app = str(uuid.uuid4()), str(uuid.uuid4()), s3_node.main
    assert put(app, versioned, minio_id, day(3), noncurrent="true").status == 412
    assert app.raw("DELETE", f"/{versioned}/k", headers=header(marker_id, day(4))).status == 204
    for version_id, number in ((minio_id, 3), ("null", 1), (AWS_ID, 2)):
        assert put(app, versioned, version_id, day(number), noncurrent="true").status == 200
        assert put(app, versioned, version_id, day(number)).status == 412
    found = s3.list_object_versions(Bucket=versioned)
    assert [(each["VersionId"], each["IsLatest"]) for each in found["DeleteMarkers"]] == [(marker_id, True)]
    listed = [(each["VersionId"], each["LastModified"]) for each in found["Versions"]]
    assert listed == [(minio_id, day(3)), (AWS_ID, day(2)), ("null", day(1))]
    assert s3.get_object(Bucket=versioned, Key="k", VersionId=AWS_ID)["Body"].read() == b"imported"

    for page in s3.get_paginator("list_object_versions").paginate(Bucket=versioned, MaxKeys=1):
        for each in page.get("Versions", []) + page.get("DeleteMarkers", []):
            s3.delete_object(Bucket=versioned, Key="k", VersionId=each["VersionId"])
    s3.delete_object(Bucket=versioned, Key="k", VersionId=minio_id)  # A delete can be repeated.
    s3.delete_bucket(Bucket=versioned)


def test_only_the_version_that_the_importer_saw_is_replaced(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    assert put(app, bucket, "null", day(2)).status == 200
    assert put(app, bucket, "null", day(3)).status == 412
    assert put(app, bucket, "null", day(1), replaces=seen(2)).status == 412
    assert put(app, bucket, "null", day(3), replaces=seen(2)).status == 200
    s3.put_object(Bucket=bucket, Key="k", Body=b"newer")
    ahead = datetime.now(UTC) + timedelta(minutes=5)  # The source's clock may be fast.
    assert put(app, bucket, "null", ahead, replaces=seen(3)).status == 412
    assert app.raw("PUT", f"/{bucket}/k", headers={"x-anvil-import-of": new_id(day(9))}, body=b"old").status == 400
    assert app.raw("DELETE", f"/{bucket}/k", headers=header("null", ahead)).status == 412
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"newer"
    s3.delete_object(Bucket=bucket, Key="k")
    assert put(app, bucket, "null", day(4), replaces=seen(3)).status == 412
    assert put(app, bucket, AWS_ID, day(4)).status == 412


def test_an_unseen_current_version_is_not_hidden(s3_node: S3Node, s3: Any, versioned: str) -> None:
    s3.put_object(Bucket=versioned, Key="k", Body=b"written here")
    ahead = datetime.now(UTC) + timedelta(minutes=5)
    assert put(s3_node.main, versioned, AWS_ID, ahead).status == 412
    [listed] = s3.list_object_versions(Bucket=versioned)["Versions"]
    time, etag = listed["LastModified"].isoformat(), listed["ETag"].strip('"')
    assert put(s3_node.main, versioned, AWS_ID, ahead, current=f"{time}/another-etag").status == 412
    assert put(s3_node.main, versioned, AWS_ID, ahead, current=f"{time}/{etag}").status == 200
    assert s3.head_object(Bucket=versioned, Key="k")["VersionId"] == AWS_ID


def test_small_parts_keep_their_etag(s3_node: S3Node, s3: Any, bucket: str) -> None:
    upload_id = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    bodies, parts = (b"a", b"bbb"), ""
    for number, body in enumerate(bodies, 1):
        etag = s3.upload_part(Bucket=bucket, Key="k", UploadId=upload_id, PartNumber=number, Body=body)["ETag"]
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    request = ("POST", f"/{bucket}/k", f"uploadId={upload_id}")
    assert s3_node.main.raw(*request, body=document).code == "EntityTooSmall"
    assert s3_node.main.raw(*request, body=document, headers=header("null", day(1))).status == 200
    digest = hashlib.md5(b"".join(hashlib.md5(body).digest() for body in bodies)).hexdigest()
    found = s3.get_object(Bucket=bucket, Key="k")
    assert (found["ETag"], found["Body"].read()) == (f'"{digest}-2"', b"abbb")


@pytest.mark.slow
def test_a_writer_cannot_import_or_avoid_the_default_retention(s3_node: S3Node, s3: Any, locked: str) -> None:
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    s3.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=default)
    writer = s3_node.add_app("default", ("object:write", f"{locked}/*"))
    assert put(writer, locked, AWS_ID, day(1)).status == 403
    assert writer.raw("PUT", f"/{locked}/k", headers={"x-anvil-import-of": new_id(day(1))}).status == 403
    importer = s3_node.add_app("default", ("object:write", f"{locked}/*"), ("object:import", f"{locked}/*"))
    assert put(importer, locked, AWS_ID, day(1), default_retention="skip").status == 403
    assert put(importer, locked, AWS_ID, day(1)).status == 200
    retained = s3.head_object(Bucket=locked, Key="k")["ObjectLockRetainUntilDate"]
    assert retained > datetime.now(UTC)  # The period starts at the write, not at the imported date.
    assert put(s3_node.main, locked, "null", day(2), current=seen(1), default_retention="skip").status == 200
    assert "ObjectLockMode" not in s3.head_object(Bucket=locked, Key="k")
    assert put(importer, locked, "null", day(3), replaces=seen(2)).status == 403
    s3.put_object_legal_hold(Bucket=locked, Key="k", LegalHold={"Status": "ON"})
    assert put(s3_node.main, locked, "null", day(3), replaces=seen(2)).status == 403


def test_a_version_with_a_foreign_id_is_replicated(s3_node: S3Node, s3: Any, versioned: str, target: str) -> None:
    replicate(s3, versioned, rule(target))
    created = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=5)
    assert put(s3_node.main, versioned, str(uuid.uuid4()), created).status == 200
    wait_until(lambda: status(s3, versioned, "k") == "COMPLETED", "the version to be replicated")
    assert s3.head_object(Bucket=target, Key="k")["LastModified"] == created


def test_an_import_is_replicated_if_it_arrives_after_the_rule(
    s3_node: S3Node, s3: Any, versioned: str, target: str, locked: str
) -> None:
    app, remote = s3_node.main, Remote(s3_node, s3_node.main)
    assert put(app, versioned, "null", day(1)).status == 200
    replicate(s3, versioned, with_markers(target), rule(locked, Destination={"Bucket": remote.arn(locked)}))
    remote.update(paused=True)
    assert app.raw("DELETE", f"/{versioned}/k", headers=header(new_id(day(3)), day(3), current=seen(1))).status == 204
    assert put(app, versioned, AWS_ID, day(2), noncurrent="true").status == 200
    assert status(s3, versioned, "k", VersionId=AWS_ID) == "PENDING"
    remote.update(paused=False)
    wait_for(s3, versioned, "COMPLETED", "k", VersionId=AWS_ID)
    wait_until(lambda: "DeleteMarkers" in s3.list_object_versions(Bucket=target), "the marker to be replicated")
    for copies in (target, locked):
        assert [each["LastModified"] for each in s3.list_object_versions(Bucket=copies)["Versions"]] == [day(2)]
    assert status(s3, versioned, "k", VersionId="null") == ""


@pytest.mark.parametrize(
    "given",
    [
        header("short", day(1)),
        header("<" * 32, day(1)),
        header(new_id(day(2)), day(1)),
        header(AWS_ID, day(1).replace(tzinfo=None)),
        header(AWS_ID, day(1).replace(year=1969)),
        header(AWS_ID, day(2), replaces=seen(1)),
        header(AWS_ID, day(1), etag="x"),
        header(AWS_ID, day(1), default_retention="no"),
        header(AWS_ID, day(1)) | {"If-None-Match": "*"},
        {"x-anvil-import-of": "id=null"},
    ],
)
def test_an_invalid_header_is_refused(s3_node: S3Node, versioned: str, given: dict[str, str]) -> None:
    assert s3_node.main.raw("PUT", f"/{versioned}/k", headers=given).code == "InvalidArgument"


def test_only_an_object_without_a_digest_keeps_its_etag(s3_node: S3Node, s3: Any, bucket: str) -> None:
    kept = header("null", day(1), etag="a" * 32)
    for key, encryption in (("plain", {}), ("kms", {"x-amz-server-side-encryption": "aws:kms"})):
        assert s3_node.main.raw("PUT", f"/{bucket}/{key}", headers=kept | encryption, body=b"imported").status == 200
    etags = [each["ETag"].strip('"') for each in s3.list_objects_v2(Bucket=bucket)["Contents"]]
    assert etags == ["a" * 32, hashlib.md5(b"imported").hexdigest()]
    assert put(s3_node.main, bucket, "null", day(1), etag="not-one").status == 400


def test_of_concurrent_first_versions_only_one_becomes_current(s3_node: S3Node, s3: Any, versioned: str) -> None:
    ids = [str(uuid.UUID(int=number + 1, version=4)) for number in range(8)]
    with ThreadPoolExecutor(len(ids)) as threads:
        statuses = list(threads.map(lambda each: put(s3_node.main, versioned, each, day(1)).status, ids))
    accepted = {each for each, code in zip(ids, statuses, strict=True) if code == 200}
    found = s3.list_object_versions(Bucket=versioned)["Versions"]
    assert set(statuses) <= {200, 412} and {each["VersionId"] for each in found} == accepted
    assert [each["VersionId"] for each in found if each["IsLatest"]] == [max(accepted)]
