"""What is written of a request, and what must not be."""

from __future__ import annotations

import shlex
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from s3gateway.access_logs.lines import LoggedRequest, request_lines
from s3gateway.authorization.context import CopiedObject
from s3gateway.http.request import S3Request
from s3gateway.routing.table import OPERATIONS

MOMENT = datetime(2026, 2, 6, 0, 0, 38, tzinfo=UTC)
BUCKET = BucketRecord(1, "photos", 1, "acme", "eu", MOMENT)
ROWS = {row.name: row for row in OPERATIONS}


def line(operation: str, request: S3Request, key: str = "a", **more: object) -> str:
    logged = LoggedRequest(BUCKET, MOMENT, request, "ID", "host", ROWS[operation], key, None, 0, **more)  # type: ignore[arg-type]
    return request_lines(logged, ())


def test_no_secret_of_a_presigned_url_is_written() -> None:
    query = b"X-Amz-Credential=AKID&X-Amz-Signature=5ec7e7&X-Amz-Security-Token=70ken&versionId=1"
    written = line("GetObject", S3Request("GET", b"/photos/a", query, {}))
    assert "5ec7e7" not in written
    assert "70ken" not in written
    assert "X-Amz-Credential=AKID&X-Amz-Signature=***&X-Amz-Security-Token=***&versionId=1" in written
    old = line("GetObject", S3Request("GET", b"/photos/a", b"AWSAccessKeyId=AKID&Signature=5ec7e7", {}))
    assert "5ec7e7" not in old
    for name in (b"x-amz-server-side-encryption-customer-", b"X-Amz-Copy-Source-Server-Side-Encryption-Customer-"):
        keyed = line("GetObject", S3Request("GET", b"/photos/a", name + b"key=5ec7e7&" + name + b"key-MD5=5ec7e7", {}))
        assert "5ec7e7" not in keyed


def test_whatever_clients_send_a_request_stays_one_line_of_26_fields() -> None:
    headers = {b"user-agent": b'evil"\n\\ agent', b"referer": b'"" x y', b"host": b"a b\tc"}
    written = line("GetObject", S3Request("GET", b'/photos/"x"%0a\xff', b"", headers), 'a "b"\n\udcff', status="200")
    assert written.count("\n") == 1
    assert written.startswith("acme photos [06/Feb/2026:00:00:38 +0000] - - ID REST.GET.OBJECT a%20%22b%22%0A")
    assert len(shlex.split(written.replace("[", '"').replace("]", '"'))) == 26


def test_objects_that_the_address_does_not_name_have_lines_of_their_own() -> None:
    """Who deleted my file, who copied it away: the bucket's log must know."""
    request = S3Request("POST", b"/photos", b"delete", {})
    _, *batch = line("DeleteObjects", request, "", deleted=[("a b", "v1"), ("c", None)]).splitlines()
    source = CopiedObject(BUCKET, "c", "v2", 7)
    (copy,) = line("CopyObject", S3Request("PUT", b"/other/x", b"", {}), "x", copied=source).splitlines()
    assert [shlex.split(each.replace("[", '"').replace("]", '"'))[6:] for each in (*batch, copy)] == [
        ["BATCH.DELETE.OBJECT", "a%20b", "-", "204", *"-------", "v1", "host", *"-------"],
        ["BATCH.DELETE.OBJECT", "c", "-", "204", *"-------", "-", "host", *"-------"],
        ["REST.COPY.OBJECT_GET", "c", "-", "200", "-", "-", "7", *"----", "v2", "host", *"-------"],
    ]


@pytest.mark.parametrize(
    ("operation", "method", "name"),
    [
        ("ListObjectsV2", "GET", "REST.GET.BUCKET"),
        ("HeadObject", "HEAD", "REST.HEAD.OBJECT"),
        ("CreateMultipartUpload", "POST", "REST.POST.UPLOADS"),
        ("CompleteMultipartUpload", "POST", "REST.POST.UPLOAD"),
        ("PutPublicAccessBlock", "PUT", "REST.PUT.PUBLIC_ACCESS_BLOCK"),
    ],
)
def test_operations_have_the_names_that_s3_gives_them(operation: str, method: str, name: str) -> None:
    assert f" {name} " in line(operation, S3Request(method, b"/photos", b"", {}))
