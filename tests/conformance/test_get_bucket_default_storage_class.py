from __future__ import annotations

from typing import Any

from tests.support.s3_node import refusal


def test_it_is_standard_and_stays_so(s3: Any, bucket: str) -> None:
    change = {"Bucket": bucket, "DefaultStorageClassConfiguration": {"DefaultStorageClass": "STANDARD_IA"}}
    assert refusal(s3.put_bucket_default_storage_class, **change) == (501, "NotImplemented")
    found = s3.get_bucket_default_storage_class(Bucket=bucket)["DefaultStorageClassConfiguration"]
    assert found == {"DefaultStorageClass": "STANDARD"}
