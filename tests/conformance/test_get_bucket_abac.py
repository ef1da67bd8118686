from __future__ import annotations

from typing import Any

from tests.support.s3_node import refusal


def test_it_is_disabled_and_stays_so(s3: Any, bucket: str) -> None:
    assert refusal(s3.put_bucket_abac, Bucket=bucket, AbacStatus={"Status": "Enabled"}) == (501, "NotImplemented")
    assert s3.get_bucket_abac(Bucket=bucket)["AbacStatus"] == {"Status": "Disabled"}
