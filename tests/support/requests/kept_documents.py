"""A valid example, in boto3's format, of each configuration that Anvil stores but does not apply."""

from __future__ import annotations

from typing import Any

BY_ID: dict[str, dict[str, Any]] = {
    "Analytics": {
        "StorageClassAnalysis": {
            "DataExport": {
                "OutputSchemaVersion": "V_1",
                "Destination": {"S3BucketDestination": {"Format": "CSV", "Bucket": "arn:aws:s3:::reports"}},
            }
        }
    },
    "IntelligentTiering": {"Status": "Enabled", "Tierings": [{"Days": 90, "AccessTier": "ARCHIVE_ACCESS"}]},
    "Inventory": {
        "IsEnabled": True,
        "IncludedObjectVersions": "Current",
        "OptionalFields": ["Size", "ETag"],
        "Schedule": {"Frequency": "Daily"},
        "Destination": {"S3BucketDestination": {"Bucket": "arn:aws:s3:::reports", "Format": "CSV"}},
    },
    "Metrics": {"Filter": {"And": {"Prefix": " a&b ", "Tags": [{"Key": "k", "Value": ""}]}}},
}
"""By the word in the operations' names; the `Id` is left out."""

REPLICATION = {
    "Role": "arn:aws:iam::1:role/copy",
    "Rules": [{"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::copy"}}],
}


def call(s3: Any, verb: str, word: str, bucket: str, name: str = "", **arguments: Any) -> dict[str, Any]:
    """For example `GetBucketInventoryConfiguration`; `name` is the id."""
    method = s3.meta.method_to_api_mapping
    [function] = [python for python, wire in method.items() if wire == f"{verb}Bucket{word}Configuration"]
    reply: dict[str, Any] = getattr(s3, function)(Bucket=bucket, Id=name, **arguments)
    return reply


def put(s3: Any, word: str, bucket: str, name: str) -> None:
    call(s3, "Put", word, bucket, name, **{f"{word}Configuration": {"Id": name, **BY_ID[word]}})
