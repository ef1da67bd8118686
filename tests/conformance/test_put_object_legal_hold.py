from __future__ import annotations

from typing import Any

import pytest

from tests.support.s3_node import S3Node, refusal


def test_it_holds_until_it_is_taken_off(s3: Any, locked: str) -> None:
    """Bypassing governance is not enough: a legal hold is no retention."""
    version = s3.put_object(Bucket=locked, Key="k", Body=b"x")["VersionId"]
    s3.put_object_legal_hold(Bucket=locked, Key="k", VersionId=version, LegalHold={"Status": "ON"})
    named = {"Bucket": locked, "Key": "k", "VersionId": version}
    assert refusal(s3.delete_object, **named) == (403, "AccessDenied")
    assert refusal(s3.delete_object, **named, BypassGovernanceRetention=True) == (403, "AccessDenied")
    s3.delete_object(Bucket=locked, Key="k")
    assert s3.get_object(**named)["Body"].read() == b"x"
    s3.put_object_legal_hold(**named, LegalHold={"Status": "OFF"})
    s3.delete_object(**named)
    assert refusal(s3.get_object, **named) == (404, "NoSuchVersion")


def test_held_from_the_start(s3: Any, locked: str) -> None:
    """Named by a copy, and by an upload in parts for the object it becomes."""
    s3.put_object(Bucket=locked, Key="source", Body=b"x")
    hold = {"ObjectLockLegalHoldStatus": "ON"}
    copy = s3.copy_object(Bucket=locked, Key="copy", CopySource=f"{locked}/source", **hold)
    upload = s3.create_multipart_upload(Bucket=locked, Key="parts", **hold)["UploadId"]
    part = {"Bucket": locked, "Key": "parts", "UploadId": upload}
    etag = s3.upload_part(**part, PartNumber=1, Body=b"x")["ETag"]
    done = s3.complete_multipart_upload(**part, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    for key, version in (("copy", copy["VersionId"]), ("parts", done["VersionId"])):
        assert s3.get_object_legal_hold(Bucket=locked, Key=key)["LegalHold"] == {"Status": "ON"}
        assert refusal(s3.delete_object, Bucket=locked, Key=key, VersionId=version) == (403, "AccessDenied")
    s3.copy_object(Bucket=locked, Key="free", CopySource=f"{locked}/copy")
    free = refusal(s3.get_object_legal_hold, Bucket=locked, Key="free")
    assert free == (404, "NoSuchObjectLockConfiguration"), "locks are not copied"


@pytest.mark.slow
def test_refusals(s3_node: S3Node, s3: Any, bucket: str, locked: str) -> None:
    for name in (bucket, locked):
        s3.put_object(Bucket=name, Key="k", Body=b"x")
    on = {"LegalHold": {"Status": "ON"}}
    wrong = {"LegalHold": {"Status": "on"}}
    assert refusal(s3.put_object_legal_hold, Bucket=locked, Key="k", **wrong) == (400, "MalformedXML")
    assert refusal(s3.put_object_legal_hold, Bucket=bucket, Key="k", **on) == (400, "InvalidRequest")
    assert refusal(s3.put_object_legal_hold, Bucket=locked, Key="none", **on) == (404, "NoSuchKey")
    writer = s3_node.add_app("default", ("object:write", f"{locked}/*"), ("object:delete", f"{locked}/*"))
    for stranger in (writer, s3_node.other):
        assert refusal(stranger.s3().put_object_legal_hold, Bucket=locked, Key="k", **on) == (403, "AccessDenied")
