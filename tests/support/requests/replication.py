"""Builds replication rules for boto3, and reads the replication status of objects."""

from __future__ import annotations

from functools import partial
from typing import Any

from botocore.exceptions import ClientError

from tests.support.waiting import wait_until

ROLE = "arn:aws:iam::1:role/copy"


def rule(bucket: str, **given: Any) -> dict[str, Any]:
    return {
        "ID": bucket,
        "Priority": 1,
        "Status": "Enabled",
        "Filter": {"Prefix": ""},
        "DeleteMarkerReplication": {"Status": "Disabled"},
        "Destination": {"Bucket": f"arn:aws:s3:::{bucket}"},
        **given,
    }


def replicate(s3: Any, bucket: str, *rules: dict[str, Any]) -> None:
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": ROLE, "Rules": list(rules)})


def status(s3: Any, bucket: str, key: str, **more: str) -> str:
    try:
        return str(s3.head_object(Bucket=bucket, Key=key, **more).get("ReplicationStatus", ""))
    except ClientError as error:
        return str(error.response["Error"]["Code"])


def wait_for(s3: Any, bucket: str, wanted: str, *keys: str, **more: str) -> None:
    """Wait until each key's current version, or the one that `more` names, has the replication status `wanted`."""
    for key in keys:
        wait_until(partial(_has_status, s3, bucket, key, wanted, **more), f"{key!r} is {wanted}", pause_seconds=0.05)


def _has_status(s3: Any, bucket: str, key: str, wanted: str, **more: str) -> bool:
    return status(s3, bucket, key, **more) == wanted


def with_markers(destination: str, **given: Any) -> dict[str, Any]:
    """Return a rule that copies delete markers too. `destination` is a bucket's name or an ARN."""
    arn = destination if destination.startswith("arn:") else f"arn:aws:s3:::{destination}"
    return rule(destination, Destination={"Bucket": arn}, DeleteMarkerReplication={"Status": "Enabled"}, **given)


def is_public(s3: Any, bucket: str, key: str) -> bool:
    return any("URI" in grant["Grantee"] for grant in s3.get_object_acl(Bucket=bucket, Key=key)["Grants"])
