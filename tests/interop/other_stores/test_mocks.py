"""The manual's table of other stores is right about the mocks of R2, B2 and Google Cloud Storage."""

from __future__ import annotations

import io
import re
import secrets
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from anvil.s3.client import ObjectPath
from anvil.s3.protocol import read_tags
from anvil_cli.transfers import upload
from anvil_durability.backup.targets.locations import open_store
from anvil_durability.backup.targets.s3 import S3Target
from control.backup_destination import BackupDestination
from tests.interop.other_stores import suite
from tests.interop.other_stores.suite import (
    MOCKS,
    REAL,
    Product,
    Replication,
    drive,
    manual_table,
    open_product,
    test_replication,
    test_sync,
    test_tiers,
)
from tests.support.crashes.drive_node import DriveNode
from tests.support.doubles.aws_s3 import AwsS3, Request, Response, aws_s3, document, error
from tests.support.doubles.rented_stores import B2, R2
from tests.support.programs.user_commands import Anvil, anvil

__all__ = ["anvil", "drive", "test_replication", "test_sync", "test_tiers"]

EXPIRING_RULE = (
    "<Rule><Status>Enabled</Status><Filter><Prefix>an</Prefix></Filter>"
    "<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
)


@pytest.fixture(scope="module", params=list(MOCKS))
def product(request: pytest.FixtureRequest) -> Iterator[Product]:
    yield from open_product(request)


@pytest.mark.long
def test_backups(drive: DriveNode, product: Product) -> None:
    suite.test_backups(drive, product)


@pytest.mark.long
def test_import(drive: DriveNode, product: Product, tmp_path: Path) -> None:
    suite.test_import(drive, product, tmp_path)


class CephAndSeaweedFs(AwsS3):
    """A store for one object, with SeaweedFS's version IDs, and Ceph 16's dates and multipart uploads."""

    def __init__(self) -> None:
        super().__init__()
        self.version = {"x-amz-version-id": f"67{secrets.token_hex(15)}"}
        self.documents: dict[str, bytes] = {}

    def serve(self, request: Request) -> Response:
        dates = [request.headers.get("x-amz-object-lock-retain-until-date", "Z").encode()]
        if not all(date.endswith(b"Z") for date in dates + re.findall(rb"<RetainUntilDate>([^<]*)", request.body)):
            return error(400, "InvalidArgument")
        for name in request.query.keys() & {"tagging", "retention", "versioning"}:
            if request.method == "PUT":
                self.documents[name] = request.body
            return Response(body=self.documents.get(name, b"") if request.method == "GET" else b"")
        response = super().serve(request)
        if request.method == "POST" and "uploadId" in request.query:
            response = document("CompleteMultipartUploadResult", f"<Key>{request.key}</Key><ETag></ETag>")
        return response._replace(headers={**response.headers, **self.version})


def test_a_locked_multipart_object_keeps_its_tags_at_ceph_and_seaweedfs(drive: DriveNode, anvil: Anvil) -> None:
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1)}
    with aws_s3(far := CephAndSeaweedFs()):
        source = Replication(drive, Product(far.store, far.store.s3(), {}))
        s3, place = source.s3, source.object("key")
        place["UploadId"] = s3.create_multipart_upload(**place, **lock, Tagging="a=b")["UploadId"]
        part = {"PartNumber": 1, "ETag": s3.upload_part(**place, PartNumber=1, Body=b"x")["ETag"]}
        s3.complete_multipart_upload(**place, MultipartUpload={"Parts": [part]})
        assert source.problems() == {}
        assert read_tags(far.documents.pop("tagging")) == {"a": "b"} and "retention" in far.documents
        anvil.set(**suite.account(drive.app).environment())
        anvil.alias("far", far.store)
        anvil.succeeds("cp", f"s3://{source.bucket}/key", f"far:{source.far}/copy")
        assert read_tags(far.documents["tagging"]) == {"a": "b"}


def test_the_table_has_a_row_for_each_store_and_marks_the_mocks() -> None:
    is_mock = {name: row["Tested with"] == "a mock" for name, row in manual_table().items()}
    assert is_mock == dict.fromkeys(REAL, False) | dict.fromkeys(MOCKS, True)


def test_a_pipe_reaches_r2_in_equal_parts(anvil: Anvil, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (("SMALL_BYTES", 10), ("_EQUAL_PART_BYTES", 40), ("_PARTS_PER_SIZE", 2)):
        monkeypatch.setattr(upload, name, value)
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"0123456" * 50)))
    with aws_s3(R2()) as r2:
        r2.fill("b", {})
        anvil.set(**r2.store.environment())
        anvil.succeeds("cp", "-", "s3://b/piped")
    assert r2.contents("b") == {"piped": "0123456" * 50}


@pytest.mark.parametrize(
    ("answers", "left"),
    [
        ({}, 0),
        ({"lifecycle": document("LifecycleConfiguration", EXPIRING_RULE)}, 3),
        ({"lifecycle": error(403, "AccessDenied")}, 3),
        ({"versionId": error(403, "AccessDenied")}, 3),
    ],
)
def test_a_removed_backup_file_keeps_versions_only_by_the_owners_choice(
    answers: dict[str, Response], left: int
) -> None:
    with aws_s3(b2 := B2()):
        b2.fill("b", {})
        b2.before = lambda request: next((answers[name] for name in request.query if name in answers), None)
        store = open_store(BackupDestination("", "b", "", b2.url, b2.store.region, "key", b2.store.secret_key))
        for key in ("anvil/file", "anvil/file", "anvil/file2"):
            store.put(ObjectPath("b", key), b"x", 1, {})
        S3Target(store, ObjectPath("b", "anvil/"), "b2").remove("file")
        store.connection.close_all()
    assert (len(b2.versions["b", "anvil/file"]), list(b2.buckets["b"])) == (left, ["anvil/file2"])
