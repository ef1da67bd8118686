"""The objects that hold large PersonalDB entries cannot be changed or deleted, and damaged ones can be repaired."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.support.node_process import ROOT
from tests.support.programs.personaldb import SCHEMA, Device, unprotected
from tests.support.s3_node import App, S3Node, refusal

pytest.importorskip("apsw")

DENIED = (403, "AccessDenied")
DOCUMENT = {"format": 1, "statements": [["table", "notes", SCHEMA]], "user_version": 0, "application_id": 0}
CHANGESET = b"T\x03\x01\x00\x00notes\x00\x12\x00\x01" + (1).to_bytes(8) + b"\x05\x05"
"""Inserts the row (1, NULL, NULL)."""
DIGEST = hashlib.sha256(CHANGESET).hexdigest()
KEY = f"notes/changeset-{DIGEST}"
SYNC_WITH_SNAPSHOT = """
import sys
from anvil.personaldb.engine import sync
from anvil_cli.main import main
sync.SNAPSHOT_BYTES = 1
sys.exit(main(["personaldb", "sync", sys.argv[1]]))
"""


def make_group(app: App, bucket: str) -> None:
    """Create the group `notes`, whose second entry is the object `KEY`."""
    head = json.loads(app.raw("PUT", f"/{bucket}/notes", "personaldb", body=json.dumps(DOCUMENT).encode()).body)
    assert app.raw("PUT", f"/{bucket}/{KEY}", body=CHANGESET).status == 200
    query = f"personaldb&index=2&previous={head['hash']}&sha256={DIGEST}"
    assert app.raw("POST", f"/{bucket}/notes", query).status == 200


@pytest.mark.parametrize("kind", ["bucket", "versioned"])
def test_no_request_changes_a_payload(s3_node: S3Node, s3: Any, kind: str, request: pytest.FixtureRequest) -> None:
    bucket = request.getfixturevalue(kind)
    make_group(s3_node.main, bucket)
    named = {"Bucket": bucket, "Key": KEY}
    s3.put_object(Bucket=bucket, Key="junk", Body=b"junk")
    assert refusal(s3.put_object, **named, Body=b"junk", ChecksumAlgorithm="SHA256") == DENIED
    assert refusal(s3.put_object, **named, Body=CHANGESET, StorageClass="GLACIER") == DENIED
    assert (
        refusal(s3.put_object, **named, Body=CHANGESET, SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
        == DENIED
    )
    assert refusal(s3.copy_object, **named, CopySource=f"{bucket}/junk") == DENIED
    upload = {**named, "UploadId": s3.create_multipart_upload(**named)["UploadId"]}
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"junk")["ETag"]}]
    assert refusal(s3.complete_multipart_upload, **upload, MultipartUpload={"Parts": parts}) == DENIED
    assert refusal(s3.delete_object, **named) == DENIED
    assert refusal(s3.delete_object, **named, VersionId=s3.head_object(**named).get("VersionId", "null")) == DENIED
    [error] = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": KEY}]})["Errors"]
    assert "PersonalDB group 'notes'" in error["Message"]
    if kind == "bucket":
        assert refusal(s3.rename_object, **named, RenameSource="junk") == DENIED
        assert refusal(s3.rename_object, Bucket=bucket, Key="away", RenameSource=KEY) == DENIED
    s3.put_object(**named, Body=CHANGESET)  # a device may repeat its upload
    assert s3.get_object(**named)["Body"].read() == CHANGESET

    unused = {"Bucket": bucket, "Key": f"notes/changeset-{'0' * 64}"}
    s3.put_object(**unused, Body=b"never submitted")
    s3.delete_object(**unused)
    assert s3_node.main.raw("DELETE", f"/{bucket}/notes", "personaldb").status == 204
    s3.delete_object(**named)


@pytest.mark.slow
def test_a_submitter_learns_nothing_of_objects_that_it_may_not_use(s3_node: S3Node, bucket: str) -> None:
    make_group(s3_node.main, bucket)
    submitter = s3_node.add_app("default", ("object:write", f"{bucket}/notes"))
    for digest in (DIGEST, "0" * 64):
        query = f"personaldb&index=3&previous={'0' * 64}&sha256={digest}"
        assert submitter.raw("POST", f"/{bucket}/notes", query).code == "AccessDenied"


@pytest.mark.slow
def test_a_device_repairs_damaged_payloads(
    s3_node: S3Node, s3: Any, bucket: str, key: dict[str, Any], tmp_path: Path
) -> None:
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": key["arn"]}
    s3.put_bucket_encryption(
        Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    )
    laptop, phone = (Device(tmp_path / name, s3_node.main) for name in ("laptop", "phone"))
    group = ("notes.db", "--group", f"{bucket}/{bucket}")
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'picture', randomblob(1100000))")
    laptop.anvil("create", *group)
    laptop.sql("INSERT INTO notes VALUES (2, 'another', randomblob(1100000))")
    subprocess.run(
        [sys.executable, "-c", SYNC_WITH_SNAPSHOT, laptop.file], cwd=ROOT, env=laptop.environment, check=True
    )
    overwritten, deleted, snapshot = (each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"])
    with unprotected(s3_node, bucket):
        s3.put_object(Bucket=bucket, Key=overwritten, Body=b"junk")
        s3.delete_object(Bucket=bucket, Key=deleted)
        s3.put_object(Bucket=bucket, Key=snapshot, Body=b"junk")
    assert "anvil personaldb repair" in phone.refusal("sync", *group)

    assert laptop.anvil("repair", "notes.db") == [{"checked": 3, "repaired": [2, 3, 4], "unavailable": []}]
    phone.anvil("sync", *group)
    assert phone.sql("SELECT * FROM notes") == laptop.sql("SELECT * FROM notes")
    assert phone.anvil("repair", "notes.db") == [{"checked": 3, "repaired": [], "unavailable": []}]

    # The phone joined at the new snapshot, so it has no copy of the earlier changes.
    with unprotected(s3_node, bucket):
        s3.delete_object(Bucket=bucket, Key=deleted)
    assert "no copy of the damaged entries" in phone.refusal("repair", "notes.db")
